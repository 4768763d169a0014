import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;

/** An object with its own thread, because Curator's locks belong to the thread that acquired them. */
final class Recipe {
    /** When set, objects that take turns keep their current state. */
    static volatile boolean settled;

    interface Action {
        void run() throws Exception;
    }

    interface Holds {
        Boolean get();
    }

    interface Describe {
        void describe(ObjectNode reply) throws Exception;
    }

    interface Command {
        void run(JsonNode command) throws Exception;
    }

    final CuratorFramework curator;
    final String client;
    final String kind;
    final String path;
    /** The data of its znode, if the recipe supports that. */
    final byte[] data;
    final ExecutorService thread = Executors.newSingleThreadExecutor(Recipe::daemon);
    volatile String state = "idle";
    volatile String error;

    /** Whether it is listed in reports. */
    boolean reported = true;
    /** The paths of the recipe. Only a multi-lock has several. */
    List<String> paths;
    /** The state after `acquire`. */
    String acquired = "holding";
    Action acquire;
    Action release;
    /** Whether `release` waits for others. The command returns immediately then. */
    boolean releaseBlocks;
    /** Whether the library reports that it holds; null if it cannot tell. */
    Holds holds = () -> null;
    Describe describe = reply -> { };
    final Map<String, Command> commands = new HashMap<>();

    Recipe(CuratorFramework curator, String client, JsonNode command) {
        this.curator = curator;
        this.client = client;
        this.kind = command.get("kind").asText();
        this.path = command.get("path").asText();
        this.paths = new ArrayList<>(List.of(path));
        this.data = command.path("identifier").asText(client).getBytes(StandardCharsets.UTF_8);
    }

    String id() {
        return new String(data, StandardCharsets.UTF_8);
    }

    void execute(String name, JsonNode command, ObjectNode reply) throws Exception {
        switch (name) {
            case "acquire" -> runInBackground("waiting", acquired, acquire);
            case "release" -> {
                release();
                reply.put("released", true);
            }
            case "turns" -> {
                settled = false;
                turns(command.get("hold_ms").asLong(), command.get("rest_ms").asLong());
            }
            case "describe" -> describe.describe(reply);
            default -> {
                Command found = commands.get(name);
                if (found == null) {
                    throw new IllegalArgumentException("unknown command: " + name);
                }
                found.run(command);
            }
        }
    }

    void runInBackground(String during, String after, Action action) {
        // Set the state before the thread starts, so that a following report does not return the old one.
        state = during;
        thread.submit(() -> recordError(() -> {
            action.run();
            state = after;
        }));
    }

    private void release() throws Exception {
        if (releaseBlocks) {
            runInBackground("leaving", "idle", release);
            return;
        }
        runAsOwner(() -> {
            release.run();
            // A lock that was acquired twice must be released twice.
            state = Boolean.TRUE.equals(holds.get()) ? "holding" : "idle";
        });
    }

    /** Runs an action in the thread that owns the locks. */
    void runAsOwner(Action action) throws Exception {
        thread.submit(() -> {
            action.run();
            return null;
        }).get(10, TimeUnit.SECONDS);
    }

    private void turns(long hold, long rest) {
        thread.submit(() -> recordError(() -> {
            while (!settled) {
                state = "waiting";
                acquire.run();
                state = "holding";
                pause(hold);
                // After the command `settle`, keep holding the lock.
                if (settled) {
                    return;
                }
                release.run();
                state = "idle";
                pause(rest);
            }
        }));
    }

    private void recordError(Action action) {
        try {
            action.run();
        } catch (Exception exception) {
            error = exception.toString();
            state = "idle";
        }
    }

    /** Adds one entry for each path. */
    void report(String name, ObjectNode objects) throws Exception {
        if (!reported) {
            return;
        }
        for (String lockPath : paths) {
            ObjectNode node = objects.putObject(paths.size() == 1 ? name : name + "@" + lockPath);
            node.put("client", client).put("session", session(curator));
            node.put("kind", kind).put("path", lockPath).put("state", state).put("error", error);
            node.put("holds", holds.get());
        }
    }

    static String session(CuratorFramework curator) throws Exception {
        return String.format("0x%016x", curator.getZookeeperClient().getZooKeeper().getSessionId());
    }

    static Thread daemon(Runnable work) {
        Thread thread = new Thread(work);
        thread.setDaemon(true);
        return thread;
    }

    private static void pause(long millis) throws InterruptedException {
        long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(millis);
        while (!settled && System.nanoTime() < end) {
            Thread.sleep(5);
        }
    }
}
