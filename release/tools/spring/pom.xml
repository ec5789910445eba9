<?xml version="1.0" encoding="UTF-8"?>
<!-- The smallest application with the starter. examples/spring-boot also needs PostgreSQL. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.1</version>
    <relativePath/>
  </parent>
  <groupId>com.example</groupId>
  <artifactId>quickstart</artifactId>
  <version>1.0.0</version>
  <dependencies>
    <dependency>
      <groupId>org.baokit</groupId>
      <artifactId>baokit-spring-boot-starter</artifactId>
      <version>${baokit.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter</artifactId>
    </dependency>
  </dependencies>
</project>
