import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.helix.HelixAdmin;
import org.apache.helix.HelixDataAccessor;
import org.apache.helix.lock.DistributedLock;
import org.apache.helix.lock.helix.HelixLockScope;
import org.apache.helix.lock.helix.ZKDistributedNonblockingLock;
import org.apache.helix.manager.zk.ZKHelixAdmin;
import org.apache.helix.manager.zk.ZKHelixDataAccessor;
import org.apache.helix.manager.zk.ZkBaseDataAccessor;
import org.apache.helix.model.BuiltInStateModelDefinitions;
import org.apache.helix.model.ExternalView;
import org.apache.helix.model.InstanceConfig;

/**
 * Administers a Helix cluster, and uses its lock. Arguments: the connect string, the cluster, and the client's name.
 * It answers each command on the standard input with `reply` and JSON.
 */
public final class HelixClient {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final BuiltInStateModelDefinitions MODEL = BuiltInStateModelDefinitions.LeaderStandby;
    private static final int PARTITIONS = 2;
    private static final int REPLICAS = 2;
    private static final long LEASE_MS = 45_000;

    private final String cluster;
    private final HelixAdmin admin;
    private final HelixDataAccessor accessor;
    private final DistributedLock lock;

    private HelixClient(String zookeeper, String cluster, String name) {
        this.cluster = cluster;
        admin = new ZKHelixAdmin(zookeeper);
        accessor = new ZKHelixDataAccessor(cluster, new ZkBaseDataAccessor<>(zookeeper));

        var scope = new HelixLockScope(HelixLockScope.LockScopeProperty.CLUSTER, List.of(cluster, "rebuild"));
        lock = new ZKDistributedNonblockingLock(scope, zookeeper, LEASE_MS, "nightly rebuild", name);
    }

    public static void main(String[] arguments) throws Exception {
        HelixClient client = new HelixClient(arguments[0], arguments[1], arguments[2]);

        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            Object reply = client.execute(input.nextLine().split(" "));
            System.out.println("reply " + JSON.writeValueAsString(reply));
        }
    }

    private Object execute(String[] words) {
        return switch (words[0]) {
            case "instances" -> accessor.getChildNames(accessor.keyBuilder().liveInstances());
            case "controller" -> accessor.getProperty(accessor.keyBuilder().controllerLeader()) != null;
            case "states" -> states(words[1]);
            case "lock" -> lock.tryLock();
            case "unlock" -> lock.unlock();
            default -> {
                administer(words);
                yield true;
            }
        };
    }

    /** The state of each replica, by partition and instance. */
    private Map<String, Map<String, String>> states(String resource) {
        ExternalView view = admin.getResourceExternalView(cluster, resource);
        return view == null ? Map.of() : view.getRecord().getMapFields();
    }

    private void administer(String[] words) {
        switch (words[0]) {
            case "add-cluster" -> {
                admin.addCluster(cluster);
                admin.addStateModelDef(cluster, MODEL.name(), MODEL.getStateModelDefinition());
            }
            case "add-instance" -> admin.addInstance(cluster, InstanceConfig.toInstanceConfig(words[1]));
            case "add-resource" -> {
                admin.addResource(cluster, words[1], PARTITIONS, MODEL.name(), "SEMI_AUTO");
                admin.rebalance(cluster, words[1], REPLICAS);
            }
            case "drop-resource" -> admin.dropResource(cluster, words[1]);
            case "enable" -> admin.enableInstance(cluster, words[1], true);
            case "disable" -> admin.enableInstance(cluster, words[1], false);
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        }
    }
}
