import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.accumulo.core.client.Accumulo;
import org.apache.accumulo.core.client.AccumuloClient;
import org.apache.accumulo.core.client.BatchWriter;
import org.apache.accumulo.core.client.Scanner;
import org.apache.accumulo.core.client.admin.CompactionConfig;
import org.apache.accumulo.core.client.admin.NewTableConfiguration;
import org.apache.accumulo.core.client.admin.TableOperations;
import org.apache.accumulo.core.data.Mutation;

/**
 * A client of Accumulo. Its argument is the file with its properties. It reads one command from each line of its input, and answers
 * with a line that starts with "> ". It ends at the first failure.
 */
public class AccumuloPeer {
    private static final String COMPACTION_SERVICE = "table.compaction.dispatcher.opts.service";
    private static final int ROWS = 100;

    public static void main(String[] arguments) throws Exception {
        try (AccumuloClient client = Accumulo.newClient().from(arguments[0]).build()) {
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = input.readLine()) != null; ) {
                System.out.println("> " + execute(client, line.split(" ")));
            }
        }
    }

    private static String execute(AccumuloClient client, String[] words) throws Exception {
        TableOperations tables = client.tableOperations();
        switch (words[0]) {
            case "managers" -> {
                return String.join(" ", client.instanceOperations().getManagerLocations());
            }
            case "servers" -> {
                return String.join(" ", client.instanceOperations().getTabletServers());
            }
            case "is-online" -> {
                return String.valueOf(tables.isOnline(words[1]));
            }
            case "create" -> {
                tables.create(words[1], new NewTableConfiguration().setProperties(Map.of(COMPACTION_SERVICE, words[2])));
                fill(client, words[1]);
            }
            case "use-service" -> tables.setProperty(words[1], COMPACTION_SERVICE, words[2]);
            case "compact" -> tables.compact(words[1], new CompactionConfig().setWait(true));
            case "start-compaction" -> tables.compact(words[1], new CompactionConfig().setWait(false));
            case "delete" -> tables.delete(words[1]);
            // The call blocks until it has the table's write lock.
            case "start-offline" -> new Thread(() -> takeOffline(tables, words[1])).start();
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return "done";
    }

    private static void fill(AccumuloClient client, String table) throws Exception {
        try (BatchWriter writer = client.createBatchWriter(table)) {
            for (int number = 0; number < ROWS; number++) {
                Mutation row = new Mutation("row-" + number);
                row.put("order", "state", "paid");
                writer.addMutation(row);
            }
        }
        client.tableOperations().flush(table, null, null, true);

        try (Scanner scanner = client.createScanner(table)) {
            if (scanner.stream().count() != ROWS) {
                throw new IllegalStateException("rows are missing in " + table);
            }
        }
    }

    private static void takeOffline(TableOperations tables, String table) {
        try {
            tables.offline(table, true);
            System.out.println("offline: " + table);
        } catch (Exception error) {
            error.printStackTrace();
        }
    }
}
