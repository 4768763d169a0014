<!-- Solr's jars contain no configuration for a collection. Replicas need the update log to recover. -->
<config>
  <luceneMatchVersion>9.12</luceneMatchVersion>
  <schemaFactory class="ClassicIndexSchemaFactory"/>
  <updateHandler>
    <updateLog/>
  </updateHandler>
</config>
