import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.storm.Config;
import org.apache.storm.StormSubmitter;
import org.apache.storm.generated.ClusterSummary;
import org.apache.storm.generated.KillOptions;
import org.apache.storm.generated.Nimbus;
import org.apache.storm.generated.NimbusSummary;
import org.apache.storm.testing.TestWordSpout;
import org.apache.storm.topology.TopologyBuilder;
import org.apache.storm.utils.NimbusClient;
import org.apache.storm.utils.Utils;

/**
 * A client of the leading Nimbus. It reads one command from each line of its input, and answers with a line that starts with "> ".
 * The answer to a request that fails is "failed" and the exception's class.
 */
public class StormPeer {
    private static final String TOPOLOGY = "words";

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Utils.readStormConfig();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));

        for (String command; (command = input.readLine()) != null; ) {
            try (NimbusClient client = NimbusClient.getConfiguredClient(settings)) {
                System.out.println("> " + execute(client.getClient(), command));
            } catch (Exception error) {
                error.printStackTrace();
                System.out.println("> failed " + error.getClass().getSimpleName());
            }
        }
    }

    private static String execute(Nimbus.Iface nimbus, String command) throws Exception {
        switch (command) {
            case "leader" -> {
                return address(nimbus.getLeader());
            }
            case "members" -> {
                ClusterSummary cluster = nimbus.getClusterInfo();
                Stream<String> nimbuses = cluster.get_nimbuses().stream().map(StormPeer::address);
                Stream<String> supervisors = cluster.get_supervisors().stream().map(supervisor -> supervisor.get_supervisor_id());
                return Stream.concat(nimbuses, supervisors).sorted().collect(Collectors.joining(" "));
            }
            case "topologies" -> {
                return String.valueOf(nimbus.getTopologySummaries().size());
            }
            case "running-executors" -> {
                var executors = nimbus.getTopologyInfoByName(TOPOLOGY).get_executors();
                return String.valueOf(executors.stream().filter(executor -> executor.get_uptime_secs() > 0).count());
            }
            case "submit" -> submit();
            case "deactivate" -> nimbus.deactivate(TOPOLOGY);
            case "activate" -> nimbus.activate(TOPOLOGY);
            case "kill" -> {
                KillOptions options = new KillOptions();
                options.set_wait_secs(1);
                nimbus.killTopologyWithOpts(TOPOLOGY, options);
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return "done";
    }

    private static void submit() throws Exception {
        TopologyBuilder builder = new TopologyBuilder();
        builder.setSpout("source", new TestWordSpout());

        Config settings = new Config();
        settings.setNumAckers(0);
        StormSubmitter.submitTopology(TOPOLOGY, settings, builder.createTopology());
    }

    private static String address(NimbusSummary nimbus) {
        return nimbus.get_host() + ":" + nimbus.get_port();
    }
}
