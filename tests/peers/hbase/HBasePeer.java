import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.UUID;
import org.apache.hadoop.hbase.ClusterMetrics;
import org.apache.hadoop.hbase.HConstants;
import org.apache.hadoop.hbase.ServerName;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Get;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.replication.ReplicationLoadSource;
import org.apache.hadoop.hbase.replication.ReplicationPeerConfig;
import org.apache.hadoop.hbase.util.Bytes;

/** A client of HBase, configured by hbase-site.xml. It answers each command on the standard input with `reply` and JSON. */
public final class HBasePeer {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final byte[] FAMILY = Bytes.toBytes("values");

    private final Connection connection;
    private final Admin admin;

    private HBasePeer() throws IOException {
        connection = ConnectionFactory.createConnection();
        admin = connection.getAdmin();
    }

    public static void main(String[] arguments) throws IOException {
        HBasePeer peer = new HBasePeer();

        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            Object reply;
            try {
                reply = peer.execute(input.nextLine().split(" "));
            } catch (IOException exception) {
                reply = Map.of("error", exception.toString());
            }
            System.out.println("reply " + JSON.writeValueAsString(reply));
        }
    }

    private Object execute(String[] words) throws IOException {
        switch (words[0]) {
            case "status" -> {
                return status();
            }
            case "create" -> create(TableName.valueOf(words[1]));
            case "write" -> write(TableName.valueOf(words[1]));
            case "snapshot" -> admin.snapshot("snapshot-" + UUID.randomUUID(), TableName.valueOf(words[1]));
            case "drop" -> {
                admin.disableTable(TableName.valueOf(words[1]));
                admin.deleteTable(TableName.valueOf(words[1]));
            }
            case "roll-logs" -> {
                for (ServerName server : admin.getRegionServers()) {
                    admin.rollWALWriter(server);
                }
            }
            case "add-disabled-peer" -> {
                admin.addReplicationPeer(words[1], ReplicationPeerConfig.newBuilder().setClusterKey(words[2]).build(), false);
            }
            case "remove-peer" -> admin.removeReplicationPeer(words[1]);
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        }
        return Map.of();
    }

    private Map<String, Object> status() throws IOException {
        ClusterMetrics metrics = admin.getClusterMetrics();
        long queuedLogs = metrics.getLiveServerMetrics().values().stream()
                .flatMap(server -> server.getReplicationLoadSourceList().stream())
                .mapToLong(ReplicationLoadSource::getSizeOfLogQueue)
                .sum();

        return Map.of(
                "master", metrics.getMasterName().getAddress().toString(),
                "backup_masters", addresses(metrics.getBackupMasterNames()),
                "region_servers", addresses(metrics.getLiveServerMetrics().keySet()),
                "queued_logs", queuedLogs);
    }

    private static List<String> addresses(Collection<ServerName> servers) {
        return servers.stream().map(server -> server.getAddress().toString()).sorted().toList();
    }

    private void create(TableName name) throws IOException {
        var family = ColumnFamilyDescriptorBuilder.newBuilder(FAMILY).setScope(HConstants.REPLICATION_SCOPE_GLOBAL).build();
        admin.createTable(TableDescriptorBuilder.newBuilder(name).setColumnFamily(family).build());
    }

    /** Writes a row, and reads it. */
    private void write(TableName name) throws IOException {
        byte[] row = Bytes.toBytes(UUID.randomUUID().toString());
        try (Table table = connection.getTable(name)) {
            table.put(new Put(row).addColumn(FAMILY, Bytes.toBytes("key"), row));
            if (!table.exists(new Get(row))) {
                throw new IOException("the new row is missing");
            }
        }
    }
}
