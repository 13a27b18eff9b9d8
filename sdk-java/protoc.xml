<?xml version="1.0" encoding="UTF-8"?>
<!--
  Generates protobuf messages into target/generated-sources/protobuf. The Java options are added to a copy of the
  schema: they name packages that are private to this SDK, and code that users generate from the same schema must not
  clash with those.
-->
<project name="protoc">
  <dirname property="sdk" file="${ant.file.protoc}"/>
  <property name="schema" location="${sdk}/../proto"/>
  <property name="work" location="${target}/protoc"/>
  <property name="output" location="${target}/generated-sources/protobuf"/>

  <!-- Regenerating unchanged messages would make javac recompile the whole module. -->
  <uptodate property="unchanged" targetfile="${output}/.stamp">
    <srcfiles dir="${schema}" includes="holdfast/**/*.proto"/>
    <srcfiles dir="${sdk}" includes="pom.xml protoc.xml"/>
  </uptodate>

  <target name="holdfast-client" unless="unchanged">
    <stage-api file="admin" class="AdminProto"/>
    <stage-api file="cluster" class="ClusterProto"/>
    <stage-api file="errors" class="ErrorsProto"/>
    <stage-api file="lock" class="LockProto"/>
    <stage-api file="session" class="SessionProto"/>
    <stage-api file="types" class="TypesProto"/>
    <generate/>
  </target>

  <target name="holdfast-driver" unless="unchanged">
    <stage file="conformance/v1/driver" package="dev.holdfast.driver.gen" option="java_multiple_files = true"/>
    <stage file="conformance/v1/script" package="dev.holdfast.driver.gen" option="java_multiple_files = true"/>
    <generate/>
  </target>

  <macrodef name="stage-api">
    <attribute name="file"/>
    <attribute name="class"/>
    <sequential>
      <stage file="v1/@{file}" package="dev.holdfast.internal.gen" option="java_outer_classname = '@{class}'"/>
    </sequential>
  </macrodef>

  <macrodef name="stage">
    <attribute name="file"/>
    <attribute name="package"/>
    <attribute name="option"/>
    <sequential>
      <concat destfile="${work}/schema/holdfast/@{file}.proto" encoding="UTF-8">
        <file file="${schema}/holdfast/@{file}.proto"/>
        <footer>option java_package = "@{package}"; option @{option};</footer>
      </concat>
    </sequential>
  </macrodef>

  <macrodef name="generate">
    <sequential>
      <unzip src="${com.google.protobuf:protobuf-java:jar}" dest="${work}/schema">
        <patternset includes="google/protobuf/*.proto"/>
      </unzip>
      <delete dir="${output}"/>
      <mkdir dir="${output}"/>
      <chmod file="${protoc}" perm="+x"/>
      <apply executable="${protoc}" parallel="true" failonerror="true" logError="true">
        <arg value="--proto_path=${work}/schema"/>
        <arg value="--java_out=${output}"/>
        <fileset dir="${work}/schema" includes="holdfast/**/*.proto"/>
      </apply>
      <delete dir="${work}/schema"/>
      <touch file="${output}/.stamp"/>
    </sequential>
  </macrodef>
</project>
