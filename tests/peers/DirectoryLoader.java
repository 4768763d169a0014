import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.util.Map;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.ZKDatabase;
import org.apache.zookeeper.server.ZooKeeperServer;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.server.quorum.flexible.QuorumMaj;

/**
 * Starts ZooKeeper on one directory after the other, up to the point where it would use the network.
 * Reads lines with dataDir and dataLogDir, separated by a tab. Answers "started ZXID DIGEST" or "refused ERROR".
 */
public class DirectoryLoader {
    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] folders = line.split("\t");

            try {
                DataTree tree = start(new File(folders[0]), new File(folders[1]));
                System.out.println("started " + tree.lastProcessedZxid + " " + tree.getTreeDigest());
            } catch (Exception error) {
                Throwable cause = error.getCause() == null ? error : error.getCause();
                System.out.println("refused " + cause.toString().replace('\n', ' '));
            }
        });
        System.exit(0);
    }

    static DataTree start(File dataDir, File dataLogDir) throws Exception {
        FileTxnSnapLog files = new FileTxnSnapLog(dataLogDir, dataDir);
        ZKDatabase database = new ZKDatabase(files);

        try {
            if (new File(dataDir, "myid").exists()) {
                startMember(files, database);
            } else {
                new ZooKeeperServer(files, 2000, -1, -1, -1, database, "").startdata();
            }
            return database.getDataTree();
        } finally {
            files.close();
        }
    }

    static void startMember(FileTxnSnapLog files, ZKDatabase database) throws Exception {
        QuorumPeer peer = new QuorumPeer() {
            @Override
            public void startLeaderElection() {}

            @Override
            public void run() {}
        };

        InetSocketAddress unused = new InetSocketAddress("127.0.0.1", 0);
        peer.setMyid(1);
        peer.setQuorumVerifier(new QuorumMaj(Map.of(1L, new QuorumPeer.QuorumServer(1, unused, unused))), false);
        peer.setTxnFactory(files);
        peer.setZKDatabase(database);
        peer.start();
    }
}
