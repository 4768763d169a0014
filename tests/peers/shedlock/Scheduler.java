import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.zookeeper.curator.ZookeeperCuratorLockProvider;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryNTimes;

/** Locks tasks with ShedLock. Usage: Scheduler ZOOKEEPER. It answers `lock TASK` and `unlock TASK` with a line that begins with `> `. */
public final class Scheduler {
    private static final Duration LOCK_AT_MOST_FOR = Duration.ofHours(1);

    private final Map<String, SimpleLock> locks = new HashMap<>();
    private final LockProvider provider;

    private Scheduler(LockProvider provider) {
        this.provider = provider;
    }

    public static void main(String[] arguments) throws Exception {
        CuratorFramework curator = CuratorFrameworkFactory.newClient(arguments[0], 10_000, 10_000, new RetryNTimes(3, 1_000));
        curator.start();
        curator.blockUntilConnected();
        Runtime.getRuntime().addShutdownHook(new Thread(curator::close));

        Scheduler scheduler = new Scheduler(new ZookeeperCuratorLockProvider(curator));
        System.out.println("> ready");

        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            String command = input.next();
            String task = input.next();
            System.out.println("> " + (command.equals("lock") ? scheduler.lock(task) : scheduler.unlock(task)));
        }
    }

    private String lock(String task) {
        Optional<SimpleLock> lock = provider.lock(new LockConfiguration(Instant.now(), task, LOCK_AT_MOST_FOR, Duration.ZERO));
        lock.ifPresent(acquired -> locks.put(task, acquired));
        return lock.isPresent() ? "locked" : "refused";
    }

    private String unlock(String task) {
        try {
            locks.remove(task).unlock();
            return "unlocked";
        } catch (RuntimeException exception) {
            return "threw " + exception + ", caused by " + exception.getCause();
        }
    }
}
