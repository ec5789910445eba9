<?xml version="1.0" encoding="UTF-8"?>
<!-- Runs ktlint: mvn -f tests/lint exec:exec -Dktlint.args="FILE …" -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.baokit.tests</groupId>
  <artifactId>lint</artifactId>
  <version>0.1.0</version>

  <dependencies>
    <dependency>
      <groupId>com.pinterest.ktlint</groupId>
      <artifactId>ktlint-cli</artifactId>
      <version>1.8.0</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>exec-maven-plugin</artifactId>
        <version>3.8.1</version>
        <configuration>
          <executable>java</executable>
          <!-- A separate process, because ktlint doesn't find its rules inside Maven's. -->
          <commandlineArgs>-classpath %classpath com.pinterest.ktlint.Main ${ktlint.args}</commandlineArgs>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
