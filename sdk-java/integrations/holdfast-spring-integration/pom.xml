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

  <artifactId>holdfast-spring-integration</artifactId>
  <name>Holdfast for Spring Integration</name>
  <description>A Spring Integration LockRegistry backed by Holdfast.</description>

  <dependencies>
    <dependency>
      <groupId>org.springframework.integration</groupId>
      <artifactId>spring-integration-core</artifactId>
      <version>${spring-integration.oldest}</version>
    </dependency>
  </dependencies>
</project>
