import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/**
 * Runs nodes of SolrCloud, each with its own ZooKeeper session. They share one JVM, so that a restart is quick.
 * Arguments: the connect string, and a folder for the data. The commands `start` and `stop` take the `port` of a node.
 */
public final class SolrPeer {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Map<Integer, JettySolrRunner> NODES = new HashMap<>();
    private static final String SOLR_XML = """
            <solr>
              <solrcloud>
                <str name="host">127.0.0.1</str>
                <int name="hostPort">%d</int>
                <str name="hostContext">solr</str>
              </solrcloud>
            </solr>
            """;

    public static void main(String[] arguments) throws Exception {
        Path folder = Path.of(arguments[1]);
        System.setProperty("zkHost", arguments[0]);
        System.setProperty("solr.install.dir", folder.toString());

        // Solr logs to the standard output.
        PrintStream replies = System.out;
        System.setOut(System.err);

        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JsonNode command = JSON.readTree(line);
            var reply = JSON.createObjectNode().put("id", command.get("id").asLong());
            try {
                execute(command, folder);
            } catch (Exception exception) {
                reply.put("error", exception.toString());
            }

            replies.println(reply);
            replies.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void execute(JsonNode command, Path folder) throws Exception {
        int port = command.path("port").asInt();
        String name = command.get("do").asText();
        switch (name) {
            case "hello" -> { }
            case "start" -> NODES.put(port, start(folder.resolve("node-" + port), port));
            case "stop" -> NODES.remove(port).stop();
            default -> throw new IllegalArgumentException("unknown command: " + name);
        }
    }

    private static JettySolrRunner start(Path home, int port) throws Exception {
        Files.createDirectories(home);
        Files.writeString(home.resolve("solr.xml"), SOLR_XML.formatted(port));

        JettyConfig jetty = JettyConfig.builder().setPort(port).setContext("/solr").build();
        JettySolrRunner node = new JettySolrRunner(home.toString(), new Properties(), jetty);
        node.start();
        return node;
    }
}
