import java.util.Scanner;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.shardingsphere.elasticjob.api.JobConfiguration;
import org.apache.shardingsphere.elasticjob.api.ShardingContext;
import org.apache.shardingsphere.elasticjob.infra.handler.sharding.JobInstance;
import org.apache.shardingsphere.elasticjob.lite.api.bootstrap.impl.ScheduleJobBootstrap;
import org.apache.shardingsphere.elasticjob.lite.internal.election.LeaderService;
import org.apache.shardingsphere.elasticjob.lite.internal.instance.InstanceService;
import org.apache.shardingsphere.elasticjob.lite.internal.schedule.JobRegistry;
import org.apache.shardingsphere.elasticjob.reg.zookeeper.ZookeeperConfiguration;
import org.apache.shardingsphere.elasticjob.reg.zookeeper.ZookeeperRegistryCenter;
import org.apache.shardingsphere.elasticjob.simple.job.SimpleJob;

/**
 * An instance of a job whose four shards run every five seconds. Usage: Instance ZOOKEEPER NAMESPACE.
 *
 * <p>The command `work SECONDS` sets the duration of a shard's run. `leader` and `members` print the instance's view.
 */
public final class Instance implements SimpleJob {
    private static final String JOB = "invoices";

    private volatile long workSeconds;

    public static void main(String[] arguments) {
        ZookeeperConfiguration configuration = new ZookeeperConfiguration(arguments[0], arguments[1]);
        configuration.setSessionTimeoutMilliseconds(10_000);
        configuration.setMaxSleepTimeMilliseconds(10_000);
        ZookeeperRegistryCenter registry = new ZookeeperRegistryCenter(configuration);
        registry.init();

        Instance instance = new Instance();
        JobConfiguration job = JobConfiguration.newBuilder(JOB, 4).cron("0/5 * * * * ?").failover(true).build();
        new ScheduleJobBootstrap(registry, instance, job).schedule();
        System.out.println("> id " + JobRegistry.getInstance().getJobInstance(JOB).getJobInstanceId());

        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            String command = input.next();
            Object answer = switch (command) {
                case "work" -> instance.workSeconds = input.nextLong();
                case "leader" -> new LeaderService(registry, JOB).isLeader();
                case "members" -> new InstanceService(registry, JOB).getAvailableJobInstances().stream()
                        .map(JobInstance::getJobInstanceId)
                        .collect(Collectors.joining(" "));
                default -> throw new IllegalArgumentException("unknown command: " + command);
            };
            System.out.println("> " + command + " " + answer);
        }
    }

    @Override
    public void execute(ShardingContext context) {
        long seconds = workSeconds;
        System.out.println("> runs shard " + context.getShardingItem() + " for " + seconds + " s");
        try {
            TimeUnit.SECONDS.sleep(seconds);
        } catch (InterruptedException exception) {
            Thread.currentThread().interrupt();
        }
    }
}
