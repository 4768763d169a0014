import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/** Executes commands with Curator. They are documented in harness/peers.rs. */
public final class CuratorPeer {
    interface Builder {
        /** Returns false if it does not know the kind of the recipe. */
        boolean build(Recipe recipe, JsonNode command) throws Exception;
    }

    static final List<Builder> BUILDERS =
            new ArrayList<>(List.of(Locks::build, (recipe, command) -> Elections.build(recipe), OtherRecipes::build));

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Map<String, CuratorFramework> CLIENTS = new ConcurrentHashMap<>();
    private static final Map<String, Recipe> RECIPES = new ConcurrentHashMap<>();
    private static final Map<String, QueueClient> QUEUES = new ConcurrentHashMap<>();
    private static String connect;

    public static void main(String[] arguments) throws Exception {
        connect = arguments[0];
        ExecutorService commands = Executors.newCachedThreadPool(Recipe::daemon);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JsonNode command = JSON.readTree(line);
            // Use a thread for each command, because some of them wait.
            commands.submit(() -> respond(command));
        }
        CLIENTS.values().forEach(CuratorFramework::close);
        Runtime.getRuntime().halt(0);
    }

    private static void respond(JsonNode command) {
        ObjectNode reply = JSON.createObjectNode();
        try {
            execute(command, reply);
        } catch (Throwable exception) {
            Throwable cause = exception.getCause() != null ? exception.getCause() : exception;
            reply.put("error", cause.toString());
        }
        reply.put("id", command.get("id").asLong());
        synchronized (System.out) {
            System.out.println(reply);
            System.out.flush();
        }
    }

    private static void execute(JsonNode command, ObjectNode reply) throws Exception {
        String name = command.get("do").asText();
        switch (name) {
            case "hello" -> { }
            case "client" -> {
                CuratorFrameworkFactory.Builder builder = CuratorFrameworkFactory.builder()
                        .connectString(connect)
                        .sessionTimeoutMs(10000)
                        .connectionTimeoutMs(15000)
                        .retryPolicy(new RetryOneTime(200));
                // The data of znodes that are created without data. Curator's default is the client's address.
                if (command.hasNonNull("default_data")) {
                    builder.defaultData(command.get("default_data").asText().getBytes(StandardCharsets.UTF_8));
                }
                CuratorFramework curator = builder.build();
                curator.start();
                if (!curator.blockUntilConnected(15, TimeUnit.SECONDS)) {
                    throw new IllegalStateException("not connected");
                }
                CLIENTS.put(command.get("client").asText(), curator);
                reply.put("session", Recipe.session(curator));
            }
            case "end" -> {
                CuratorFramework curator = CLIENTS.remove(command.get("client").asText());
                RECIPES.values().removeIf(recipe -> recipe.curator == curator);
                QUEUES.values().removeIf(queue -> queue.curator == curator);
                curator.close();
            }
            case "create" -> create(command);
            case "work" -> Recipe.daemon(new Worker(command)).start();
            case "log" -> Worker.writeLog(reply.putArray("turns"));
            case "settle" -> Recipe.settled = true;
            case "report" -> {
                ObjectNode objects = reply.putObject("objects");
                for (Map.Entry<String, Recipe> entry : RECIPES.entrySet()) {
                    entry.getValue().report(entry.getKey(), objects);
                }
            }
            case "put" -> queue(command).put.accept(command.get("data").asText(), command);
            case "take" ->
                reply.put("data", queue(command).take.accept(command.path("timeout").asInt(5)));
            case "finish" -> {
                queue(command).results.put("finish");
                reply.put("finished", true);
            }
            case "give_back" -> queue(command).results.put("fail");
            case "shards" -> queue(command).shards.get().forEach(reply.putArray("shards")::add);
            default -> recipe(command).execute(name, command, reply);
        }
    }

    private static void create(JsonNode command) throws Exception {
        String client = command.get("client").asText();
        String kind = command.get("kind").asText();
        String object = command.get("object").asText();
        CuratorFramework curator = CLIENTS.get(client);
        if (kind.contains("Queue")) {
            QUEUES.put(object, new QueueClient(curator, kind, command));
            return;
        }
        Recipe recipe = new Recipe(curator, client, command);
        for (Builder builder : BUILDERS) {
            if (builder.build(recipe, command)) {
                RECIPES.put(object, recipe);
                return;
            }
        }
        throw new IllegalArgumentException("unknown kind: " + kind);
    }

    private static Recipe recipe(JsonNode command) {
        return RECIPES.get(command.get("object").asText());
    }

    private static QueueClient queue(JsonNode command) {
        return QUEUES.get(command.get("object").asText());
    }
}
