import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.TreeSet;
import org.apache.bookkeeper.client.BookKeeper;
import org.apache.bookkeeper.client.BookKeeperAdmin;
import org.apache.bookkeeper.client.LedgerHandle;
import org.apache.bookkeeper.conf.ClientConfiguration;
import org.apache.bookkeeper.meta.LedgerUnderreplicationManager;
import org.apache.bookkeeper.net.BookieId;

/** A client of BookKeeper. Argument: the URI of the metadata. It answers each command on the standard input with `reply` and JSON. */
public final class BookKeeperPeer {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final BookKeeper.DigestType DIGEST = BookKeeper.DigestType.CRC32;
    private static final byte[] NO_PASSWORD = {};
    private static final int COPIES = 2;
    private static final int ENTRIES = 20;

    private final BookKeeper client;
    private final BookKeeperAdmin admin;
    private final LedgerUnderreplicationManager underreplication;

    private BookKeeperPeer(String uri) throws Exception {
        client = new BookKeeper(new ClientConfiguration().setMetadataServiceUri(uri));
        admin = new BookKeeperAdmin(client);
        underreplication = client.getLedgerManagerFactory().newLedgerUnderreplicationManager();
    }

    public static void main(String[] arguments) throws Exception {
        BookKeeperPeer peer = new BookKeeperPeer(arguments[0]);

        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            Object reply = peer.execute(input.nextLine().split(" "));
            System.out.println("reply " + JSON.writeValueAsString(reply));
        }
    }

    private Object execute(String[] words) throws Exception {
        return switch (words[0]) {
            case "status" -> status();
            case "write" -> write();
            case "read" -> read(Long.parseLong(words[1]));
            case "delete" -> {
                client.deleteLedger(Long.parseLong(words[1]));
                yield true;
            }
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        };
    }

    /** `in_use` has the bookies that should have a copy of some ledger. */
    private Map<String, Object> status() throws Exception {
        Set<String> inUse = new TreeSet<>();
        for (long ledger : admin.listLedgers()) {
            for (List<BookieId> ensemble : client.getLedgerMetadata(ledger).get().getAllEnsembles().values()) {
                ensemble.forEach(bookie -> inUse.add(bookie.toString()));
            }
        }

        List<Long> underreplicated = new ArrayList<>();
        underreplication.listLedgersToRereplicate(null).forEachRemaining(ledger -> underreplicated.add(ledger.getLedgerId()));

        return Map.of(
                "auditor", String.valueOf(admin.getCurrentAuditor()),
                "bookies", admin.getAvailableBookies().stream().map(BookieId::toString).sorted().toList(),
                "in_use", inUse,
                "underreplicated", underreplicated);
    }

    /** Returns the id of the new ledger. */
    private long write() throws Exception {
        try (LedgerHandle ledger = client.createLedger(COPIES, COPIES, DIGEST, NO_PASSWORD)) {
            for (int number = 0; number < ENTRIES; number++) {
                ledger.addEntry(("entry " + number).getBytes(StandardCharsets.UTF_8));
            }
            return ledger.getId();
        }
    }

    /** Returns whether the ledger has all its entries. */
    private boolean read(long id) throws Exception {
        try (LedgerHandle ledger = client.openLedger(id, DIGEST, NO_PASSWORD)) {
            return Collections.list(ledger.readEntries(0, ledger.getLastAddConfirmed())).size() == ENTRIES;
        }
    }
}
