# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Two nodes of Solr that demand a login, and a job that adds documents. All of them run through the move and back.

load ../lib/stores

JOB=(/usr/bin/python3 -Bu "$BATS_TEST_DIRNAME/solr_records.py")

upload_configuration()
{
    mkdir conf
    "${JOB[@]}" security >security.json
    echo '<config><luceneMatchVersion>9.12</luceneMatchVersion><updateHandler><updateLog/></updateHandler>
        <requestHandler name="/select" class="solr.SearchHandler"/></config>' >conf/solrconfig.xml
    echo '<schema name="numbers" version="1.6"><uniqueKey>id</uniqueKey>
        <fieldType name="string" class="solr.StrField"/><fieldType name="long" class="solr.LongPointField" docValues="true"/>
        <field name="id" type="string"/><field name="_version_" type="long"/></schema>' >conf/managed-schema.xml
    at_host 4 "${JVM[@]}" org.apache.solr.cli.SolrCLI zk cp file:security.json zk:/security.json -z "$(connect_string)"
    at_host 4 "${JVM[@]}" org.apache.solr.cli.SolrCLI zk upconfig -n numbers -d "$T/conf" -z "$(connect_string)"
}

# start_node I
start_node()
{
    mkdir -p "solr$1"
    echo "<solr><metrics enabled=\"false\"/><solrcloud><str name=\"host\">127.0.0.1</str><int name=\"hostPort\">898$1</int>
        <str name=\"hostContext\">solr</str><int name=\"zkClientTimeout\">30000</int></solrcloud></solr>" >"solr$1/solr.xml"
    start_java "solr$1" "-DzkHost=$(connect_string)" SolrNode "$T/solr$1" "898$1"
}

# demands_login I REALM
demands_login()
{
    at_host 4 curl -sim 20 --noproxy '*' "http://127.0.0.1:898$1/solr/admin/collections?action=LIST" |
        grep -i "^WWW-Authenticate: .*realm=\"$2\""
}

@test "Solr's running nodes lose no document and no session in the move, in troubles and on the way back, and demand a login after sed -i" {
    start_with_zookeeper solr SolrNode
    JVM+=("-Dsolr.install.dir=$T")
    upload_configuration
    start_node 1
    start_node 2
    start_program job "${JOB[@]}"
    nothing_is_lost

    move_to_replicas
    meets_troubles
    mount_tree a 1
    sed -i s/before-the-edit/after-the-edit/ "$T/a/security.json"
    for i in 1 2; do
        wait_for 60 demands_login "$i" after-the-edit
    done
    nothing_is_lost
    move_back
}
