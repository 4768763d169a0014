import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.ACLProvider;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryNTimes;
import org.apache.curator.utils.ZKPaths;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;

/** A client that takes turns at a lock for ever, survives faults, and logs each turn. */
final class Worker implements Runnable, ACLProvider {
    private static final Queue<Turn> TURNS = new ConcurrentLinkedQueue<>();

    private final JsonNode command;
    private final String path;
    private final Random holds;

    private static final class Turn {
        final long acquired = System.currentTimeMillis();
        String lock;
        String name;
        volatile Long confirmed;
        volatile Long released;
    }

    private static final class Mutex extends InterProcessMutex {
        Mutex(CuratorFramework curator, String path) {
            super(curator, path);
        }

        String znode() {
            return getLockPath();
        }
    }

    Worker(JsonNode command) {
        this.command = command;
        this.path = command.get("path").asText();
        this.holds = new Random(command.get("seed").asLong());
    }

    static void writeLog(ArrayNode log) {
        for (Turn turn : TURNS) {
            log.addObject().put("lock", turn.lock).put("name", turn.name).put("acquired_ms", turn.acquired)
                    .put("confirmed_ms", turn.confirmed).put("released_ms", turn.released);
        }
    }

    @Override
    public void run() {
        while (true) {
            CuratorFrameworkFactory.Builder builder = CuratorFrameworkFactory.builder()
                    .connectString(command.get("server").asText())
                    .ensembleTracker(false)
                    .sessionTimeoutMs(10000)
                    .connectionTimeoutMs(10000)
                    .authorization("digest", command.get("login").asText().getBytes(StandardCharsets.UTF_8))
                    .aclProvider(this)
                    .retryPolicy(new RetryNTimes(3, 200));
            try (CuratorFramework curator = builder.build()) {
                curator.start();
                while (true) {
                    takeTurn(curator);
                }
            } catch (Exception exception) {
                // The end of the session removes a znode that may be left.
                System.err.println(exception);
            }
        }
    }

    private void takeTurn(CuratorFramework curator) throws Exception {
        Mutex mutex = new Mutex(curator, path);
        if (!mutex.acquire(60, TimeUnit.SECONDS)) {
            throw new TimeoutException(path);
        }
        Turn turn = new Turn();
        turn.lock = path;
        turn.name = ZKPaths.getNodeFromPath(mutex.znode());
        TURNS.add(turn);
        int shortest = command.get("hold_ms").get(0).asInt();
        Thread.sleep(shortest + holds.nextInt(command.get("hold_ms").get(1).asInt() - shortest));

        long asked = System.currentTimeMillis();
        CompletableFuture<Integer> synced = new CompletableFuture<>();
        curator.getZookeeperClient().getZooKeeper().sync(path, (code, unused, context) -> synced.complete(code), null);
        if (synced.get() == 0 && curator.checkExists().forPath(mutex.znode()) != null) {
            turn.confirmed = asked;
        }

        mutex.release();
        turn.released = System.currentTimeMillis();
    }

    @Override
    public List<ACL> getDefaultAcl() {
        return command.get("private").asBoolean() ? ZooDefs.Ids.CREATOR_ALL_ACL : ZooDefs.Ids.OPEN_ACL_UNSAFE;
    }

    @Override
    public List<ACL> getAclForPath(String znode) {
        return getDefaultAcl();
    }
}
