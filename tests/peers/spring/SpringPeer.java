import com.fasterxml.jackson.databind.JsonNode;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.Lock;
import org.apache.curator.utils.ZKPaths;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.zookeeper.leader.LeaderInitiator;
import org.springframework.integration.zookeeper.lock.ZookeeperLockRegistry;

/** The Curator peer with two more kinds from Spring Integration: `RegistryLock` and `LeaderInitiator`. */
public final class SpringPeer {
    public static void main(String[] arguments) throws Exception {
        CuratorPeer.BUILDERS.add(SpringPeer::build);
        CuratorPeer.main(arguments);
    }

    private static boolean build(Recipe recipe, JsonNode command) {
        ZKPaths.PathAndNode path = ZKPaths.getPathAndNode(recipe.path);
        switch (recipe.kind) {
            case "RegistryLock" -> registryLock(recipe, path.getPath(), path.getNode());
            case "LeaderInitiator" -> leaderInitiator(recipe, path.getPath(), path.getNode());
            default -> {
                return false;
            }
        }
        return true;
    }

    private static void registryLock(Recipe recipe, String root, String key) {
        Lock lock = new ZookeeperLockRegistry(recipe.curator, root).obtain(key);
        recipe.acquire = lock::lock;
        recipe.release = lock::unlock;
    }

    /** Each `acquire` is a new application context, with an initiator of its own. */
    private static void leaderInitiator(Recipe recipe, String namespace, String role) {
        LeaderInitiator[] initiator = new LeaderInitiator[1];
        recipe.acquire = () -> {
            CountDownLatch granted = new CountDownLatch(1);
            DefaultCandidate candidate = new DefaultCandidate(recipe.id(), role) {
                @Override
                public void onGranted(Context context) {
                    super.onGranted(context);
                    granted.countDown();
                }
            };

            initiator[0] = new LeaderInitiator(recipe.curator, candidate, namespace);
            initiator[0].start();
            granted.await();
        };
        recipe.release = () -> {
            initiator[0].stop();
            initiator[0] = null;
        };
        recipe.holds = () -> {
            LeaderInitiator current = initiator[0];
            return current != null && current.isRunning() && current.getContext().isLeader();
        };
    }
}
