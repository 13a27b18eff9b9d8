<?xml version="1.0"?>
<!DOCTYPE module PUBLIC "-//Checkstyle//DTD Checkstyle Configuration 1.3//EN"
  "https://checkstyle.org/dtds/configuration_1_3.dtd">
<!-- The rules of docs/design/style.md that can be checked automatically and that javac does not cover. -->
<module name="Checker">
  <module name="FileTabCharacter"/>
  <module name="NewlineAtEndOfFile"/>
  <module name="FileLength">
    <property name="max" value="500"/>
  </module>
  <module name="LineLength">
    <property name="max" value="120"/>
  </module>
  <module name="RegexpSingleline">
    <property name="format" value="\s+$"/>
    <property name="message" value="trailing whitespace"/>
  </module>
  <!-- The realTime rule applies to the client's internal packages, except the classes that stand for the JVM. -->
  <module name="SuppressionSingleFilter">
    <property name="id" value="realTime"/>
    <property name="files" value="^(?!.*holdfast-client.src.main.java.dev.holdfast.internal)|\W(SystemPlatform|SystemClock|ThreadTimers|Log)\.java$"/>
  </module>
  <module name="TreeWalker">
    <module name="MethodLength">
      <property name="max" value="70"/>
    </module>
    <module name="ImportControl">
      <property name="file" value="${sdk}/import-control.xml"/>
      <property name="path" value="[\\/]src[\\/]main[\\/]"/>
    </module>
    <module name="RegexpSinglelineJava">
      <property name="id" value="realTime"/>
      <property name="format" value="System(\.|::)(nanoTime|currentTimeMillis)|(Instant|Time|Date)(\.|::)now|Clock\.system|(Thread|SECONDS)\.sleep|parkNanos|awaitNanos|(await|poll|get|tryLock|tryAcquire)\(.*SECONDS\)|[nr]Timeout\(.*SECONDS|delayedExecutor|withDeadlineAfter|Deadline\.after|new Thread\(|Thread\.(of|startVirtual)|Executors\.|ThreadPoolExecutor|ThreadLocalRandom"/>
      <property name="ignoreComments" value="true"/>
      <property name="message" value="real time, threads and jitter must come from Platform or Timers, which tests replace"/>
    </module>
    <module name="UnusedImports"/>
    <module name="RedundantImport"/>
    <module name="AvoidStarImport"/>
    <module name="CustomImportOrder">
      <property name="customImportOrderRules" value="STATIC###THIRD_PARTY_PACKAGE"/>
      <property name="sortImportsInGroupAlphabetically" value="true"/>
      <property name="separateLineBetweenGroups" value="true"/>
    </module>
    <module name="NeedBraces"/>
    <module name="OneStatementPerLine"/>
    <module name="MultipleVariableDeclarations"/>
    <module name="EmptyStatement"/>
    <module name="EqualsHashCode"/>
    <module name="FinalClass"/>
    <module name="ModifierOrder"/>
    <module name="RedundantModifier"/>
    <module name="StringLiteralEquality"/>
    <module name="SimplifyBooleanExpression"/>
    <module name="SimplifyBooleanReturn"/>
    <module name="UpperEll"/>
    <module name="Indentation">
      <property name="basicOffset" value="2"/>
      <property name="caseIndent" value="2"/>
      <property name="forceStrictCondition" value="false"/>
    </module>
  </module>
</module>
