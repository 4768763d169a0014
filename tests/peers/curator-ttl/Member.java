import java.nio.charset.StandardCharsets;
import java.util.Scanner;
import java.util.stream.Collectors;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.Participant;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.nodes.PersistentTtlNode;
import org.apache.curator.retry.RetryNTimes;

/**
 * A worker with two PersistentTtlNodes, a LeaderLatch and a semaphore of two leases. Usage: Member ZOOKEEPER ID.
 *
 * <p>The command `work SECONDS` takes turns at the semaphore. `leader` and `members` print the latch's view.
 */
public final class Member {
    private static final int TIMEOUT_MS = 10_000;
    private static final int HOLD_MS = 700;

    public static void main(String[] arguments) throws Exception {
        String id = arguments[1];
        CuratorFramework curator = CuratorFrameworkFactory.newClient(arguments[0], TIMEOUT_MS, TIMEOUT_MS, new RetryNTimes(3, 1_000));
        curator.start();
        curator.blockUntilConnected();
        Runtime.getRuntime().addShutdownHook(new Thread(curator::close));

        // The second znode is named like a lock, but is not one.
        for (String path : new String[] {"/app/workers/" + id, "/app/locks/" + id + "-lock"}) {
            new PersistentTtlNode(curator, path, TIMEOUT_MS, id.getBytes(StandardCharsets.UTF_8)).start();
        }

        InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(curator, "/app/semaphore", 2);
        LeaderLatch latch = new LeaderLatch(curator, "/app/latch", id);
        latch.start();
        System.out.println("> ready");

        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            String command = input.next();
            Object answer = switch (command) {
                case "work" -> work(semaphore, input.nextInt());
                case "leader" -> latch.hasLeadership();
                case "members" -> latch.getParticipants().stream().map(Participant::getId).collect(Collectors.joining(" "));
                default -> throw new IllegalArgumentException("unknown command: " + command);
            };
            System.out.println("> " + command + " " + answer);
        }
    }

    /** Returns the number of turns. */
    private static int work(InterProcessSemaphoreV2 semaphore, int seconds) throws Exception {
        long end = System.currentTimeMillis() + seconds * 1_000L;
        int turns = 0;
        while (System.currentTimeMillis() < end) {
            try (Lease lease = semaphore.acquire()) {
                Thread.sleep(HOLD_MS);
            }
            turns++;
        }
        return turns;
    }
}
