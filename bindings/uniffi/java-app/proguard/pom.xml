<?xml version="1.0" encoding="UTF-8"?>
<!-- Resolves ProGuard and its dependencies for tests/lib/jvm_packaging.py. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.baokit.tests</groupId>
  <artifactId>proguard</artifactId>
  <version>1</version>

  <dependencies>
    <dependency>
      <groupId>com.guardsquare</groupId>
      <artifactId>proguard-base</artifactId>
      <version>7.10.0</version>
    </dependency>
  </dependencies>
</project>
