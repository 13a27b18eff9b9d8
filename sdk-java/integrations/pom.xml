<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>dev.holdfast</groupId>
    <artifactId>holdfast-parent</artifactId>
    <version>0.1.0</version>
  </parent>

  <artifactId>holdfast-integrations</artifactId>
  <name>Holdfast integrations</name>
  <description>Parent of the optional framework integrations.</description>
  <packaging>pom</packaging>

  <modules>
    <module>holdfast-shedlock</module>
    <module>holdfast-spring-integration</module>
    <module>holdfast-spring-boot-starter</module>
    <module>latest</module>
    <module>example</module>
  </modules>

  <properties>
    <!-- The oldest supported versions, as stated in docs/guides/integrations.md. The Spring modules are built against them. -->
    <shedlock.oldest>5.10.0</shedlock.oldest>
    <spring-boot.oldest>3.5.0</spring-boot.oldest>
    <spring-integration.oldest>6.5.0</spring-integration.oldest>
    <!-- The versions of the `latest` module, the example and ShedLock's own test suites. -->
    <shedlock.version>7.12.0</shedlock.version>
    <shedlock-test-support.version>6.6.1</shedlock-test-support.version>
    <spring-boot.version>4.2.1</spring-boot.version>
    <spring-integration.version>7.2.1</spring-integration.version>
    <assertj.version>3.27.7</assertj.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>dev.holdfast</groupId>
      <artifactId>holdfast-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.assertj</groupId>
      <artifactId>assertj-core</artifactId>
      <version>${assertj.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <resources>
      <resource>
        <directory>src/main/resources</directory>
      </resource>
      <resource>
        <directory>../../holdfast-client/src/main/resources</directory>
        <includes>
          <include>META-INF/LICENSE</include>
        </includes>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <configuration>
          <!-- Spring binds configuration properties by parameter name. -->
          <parameters>true</parameters>
          <!-- The frameworks use annotations that no processor claims or that are not on the class path. -->
          <compilerArgs>
            <arg>-Xlint:all,-processing,-classfile</arg>
            <arg>-Werror</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <configuration>
          <failIfNoSpecifiedTests>true</failIfNoSpecifiedTests>
          <argLine>${test.jvm.options}</argLine>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
