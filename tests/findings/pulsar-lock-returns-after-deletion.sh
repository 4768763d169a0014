#!/usr/bin/env bash
# Deleting the znode of a lock of Pulsar's `LockManager` (pulsar-metadata 4.0.7) does not free it. The holder's library creates the znode
# again in the background, with the same session, and does not tell the application that the lock was gone.
#
# Seen:
#   new znode: true, same session: true, holder told: false
#
# Needs Java and Maven. Fails if the behaviour changes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cat >"$work/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>lock</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.pulsar</groupId><artifactId>pulsar-metadata</artifactId><version>4.0.7</version></dependency>
    <dependency><groupId>io.dropwizard.metrics</groupId><artifactId>metrics-core</artifactId><version>4.1.12.1</version></dependency>
    <dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.5</version></dependency>
  </dependencies>
</project>
POM
mvn --quiet --batch-mode --file "$work/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
  -DoutputDirectory="$work/lib"

cat >"$work/Finding.java" <<'JAVA'
import java.io.File;
import java.net.InetSocketAddress;
import org.apache.pulsar.metadata.api.MetadataStoreConfig;
import org.apache.pulsar.metadata.api.extended.MetadataStoreExtended;
import org.apache.pulsar.metadata.coordination.impl.CoordinationServiceImpl;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

public class Finding {
    public static void main(String[] arguments) throws Exception {
        File data = new File(arguments[0]);
        var server = ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", 0), 10);
        server.startup(new ZooKeeperServer(data, data, 2000));
        String address = "127.0.0.1:" + server.getLocalPort();

        var store = MetadataStoreExtended.create("zk:" + address, MetadataStoreConfig.builder().build());
        var lock = new CoordinationServiceImpl(store).getLockManager(String.class).acquireLock("/ledger", "holder").join();

        var operator = new ZooKeeper(address, 30_000, event -> {});
        var before = operator.exists("/ledger", false);
        operator.delete("/ledger", -1);
        Thread.sleep(5_000);

        var after = operator.exists("/ledger", false);
        System.out.printf("new znode: %b, same session: %b, holder told: %b%n",
                after != null && after.getCzxid() != before.getCzxid(),
                after != null && after.getEphemeralOwner() == before.getEphemeralOwner(),
                lock.getLockExpiredFuture().isDone());
        System.exit(0);
    }
}
JAVA

seen=$(timeout 120 java -cp "$work/lib/*" "$work/Finding.java" "$work/data" | tail -n 1)
echo "$seen"
[ "$seen" = "new znode: true, same session: true, holder told: false" ]
