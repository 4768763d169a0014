import java.util.Properties;
import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/** One node of SolrCloud in its own process, so that it can be killed. Arguments: the folder with solr.xml, and the port. */
public final class SolrNode {
    public static void main(String[] arguments) throws Exception {
        JettyConfig jetty = JettyConfig.builder().setPort(Integer.parseInt(arguments[1])).setContext("/solr").build();
        JettySolrRunner node = new JettySolrRunner(arguments[0], new Properties(), jetty);
        node.start();

        Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(node)));
        System.out.println("started");
        Thread.currentThread().join();
    }

    private static void stop(JettySolrRunner node) {
        try {
            node.stop();
        } catch (Exception exception) {
            exception.printStackTrace();
        }
    }
}
