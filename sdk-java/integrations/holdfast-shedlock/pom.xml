<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>dev.holdfast</groupId>
    <artifactId>holdfast-integrations</artifactId>
    <version>0.1.0</version>
  </parent>

  <artifactId>holdfast-shedlock</artifactId>
  <name>Holdfast for ShedLock</name>
  <description>A ShedLock LockProvider backed by Holdfast.</description>

  <dependencies>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-core</artifactId>
      <version>${shedlock.version}</version>
      <!-- It must have the version of the application's other ShedLock modules. -->
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-test-support</artifactId>
      <version>${shedlock-test-support.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
