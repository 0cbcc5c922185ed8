// SPDX-License-Identifier: Apache-2.0

import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/** `SolrNode HOME PORT` runs one node, because Maven has no start script of Solr. The property zkHost names the ensemble. */
public class SolrNode {
    public static void main(String[] arguments) throws Exception {
        JettyConfig config = JettyConfig.builder().setContext("/solr").setPort(Integer.parseInt(arguments[1]))
            .stopAtShutdown(true).build();
        new JettySolrRunner(arguments[0], config).start();
        Thread.currentThread().join();
    }
}
