<?xml version="1.0" encoding="UTF-8"?>
<!-- The Kotlin library. `bindings/uniffi/build kotlin` writes the generated sources and the native library to baokit.build,
     and then runs Maven. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.baokit</groupId>
  <artifactId>baokit</artifactId>
  <version>0.12.0</version>
  <packaging>jar</packaging>
  <name>baokit</name>
  <description>Reads, writes and rotates secrets in OpenBao.</description>
  <licenses>
    <license><name>MIT</name><url>https://opensource.org/license/mit</url></license>
    <license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license>
  </licenses>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <!-- Java 8 for Android's API level 24, and Kotlin 1.9 for projects that haven't moved to 2. -->
    <maven.compiler.release>8</maven.compiler.release>
    <kotlin.compiler.jvmTarget>1.8</kotlin.compiler.jvmTarget>
    <kotlin.compiler.languageVersion>1.9</kotlin.compiler.languageVersion>
    <kotlin.compiler.apiVersion>1.9</kotlin.compiler.apiVersion>
    <kotlin.version>2.2.21</kotlin.version>
    <baokit.build>${project.basedir}/../../../target/uniffi</baokit.build>
  </properties>

  <dependencies>
    <dependency>
      <!-- Maven projects that declare no standard library get this version, which Kotlin 2.2 needs. The scope keeps it off
           Gradle's compile class path, where Kotlin 1.9 would reject it. -->
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-stdlib</artifactId>
      <version>${kotlin.version}</version>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-core-jvm</artifactId>
      <!-- The last release for Kotlin 1.9. The AAR depends on the same one. -->
      <version>1.8.1</version>
    </dependency>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>5.19.1</version>
    </dependency>
    <dependency>
      <groupId>com.squareup.okhttp3</groupId>
      <artifactId>okhttp</artifactId>
      <version>4.12.0</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>com.zaxxer</groupId>
      <artifactId>HikariCP</artifactId>
      <version>6.2.1</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <!-- The oldest supported version. -->
      <groupId>io.opentelemetry</groupId>
      <artifactId>opentelemetry-api</artifactId>
      <version>1.49.0</version>
      <optional>true</optional>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <!-- Active only while the library itself is built. -->
      <id>compile</id>
      <activation><file><exists>${basedir}/src/main/kotlin/org/baokit</exists></file></activation>
      <dependencies>
        <dependency>
          <groupId>org.jetbrains.kotlin</groupId>
          <artifactId>kotlin-stdlib</artifactId>
          <version>${kotlin.version}</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <!-- The classes that Android can't use, the OpenTelemetry adapter, and the module descriptor.
           The AAR is built without this profile. -->
      <id>jvm</id>
      <activation><file><exists>${basedir}/src/jvm/kotlin/org/baokit</exists></file></activation>
      <build>
        <plugins>
          <plugin>
            <groupId>org.codehaus.mojo</groupId>
            <artifactId>build-helper-maven-plugin</artifactId>
            <executions>
              <execution>
                <id>jvm</id>
                <goals><goal>add-source</goal></goals>
                <configuration><sources><source>src/jvm/kotlin</source></sources></configuration>
              </execution>
            </executions>
          </plugin>
          <plugin>
            <groupId>org.apache.maven.plugins</groupId>
            <artifactId>maven-compiler-plugin</artifactId>
            <executions>
              <execution>
                <!-- Writes to META-INF/versions/9, which Java 8 ignores. It needs the Kotlin classes, hence the phase. -->
                <id>module-info</id>
                <phase>process-classes</phase>
                <goals><goal>compile</goal></goals>
                <configuration>
                  <release>9</release>
                  <compileSourceRoots><root>${project.basedir}/src/jvm/java9</root></compileSourceRoots>
                  <multiReleaseOutput>true</multiReleaseOutput>
                </configuration>
              </execution>
            </executions>
          </plugin>
          <plugin>
            <groupId>org.apache.maven.plugins</groupId>
            <artifactId>maven-jar-plugin</artifactId>
            <configuration>
              <archive><manifestEntries><Multi-Release>true</Multi-Release></manifestEntries></archive>
            </configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>

  <build>
    <directory>${baokit.build}/maven</directory>
    <sourceDirectory>src/main/kotlin</sourceDirectory>
    <resources>
      <resource><directory>src/main/resources</directory></resource>
      <!-- One directory per platform, with JNA's names, such as linux-x86-64. -->
      <resource><directory>${baokit.build}/native</directory></resource>
      <!-- In a folder of their own, because an Android build fails if two libraries have the same file. -->
      <resource>
        <directory>../../..</directory>
        <includes><include>LICENSE-*</include></includes>
        <targetPath>META-INF/${project.artifactId}</targetPath>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>build-helper-maven-plugin</artifactId>
        <version>3.9.1</version>
        <executions>
          <execution>
            <goals><goal>add-source</goal></goals>
            <configuration><sources><source>${baokit.build}/kotlin</source></sources></configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.jetbrains.kotlin</groupId>
        <artifactId>kotlin-maven-plugin</artifactId>
        <version>${kotlin.version}</version>
        <executions>
          <execution>
            <id>compile</id>
            <goals><goal>compile</goal></goals>
            <configuration>
              <args>
                <arg>-Xjdk-release=8</arg>
                <!-- Lets a Java class inherit the default methods of an interface, such as ClientObserver. -->
                <arg>-jvm-default=enable</arg>
                <arg>-Xsuppress-version-warnings</arg>
              </args>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
      </plugin>
      <plugin>
        <!-- The tests are a separate project, ../kotlin-tests, which uses the jar as an application would. -->
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.7.0</version>
        <configuration><skip>true</skip></configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.5.1</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-source-plugin</artifactId>
        <version>3.5.0</version>
        <executions>
          <execution>
            <goals><goal>jar-no-fork</goal></goals>
            <configuration><excludeResources>true</excludeResources></configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.2.0</version>
      </plugin>
      <plugin>
        <!-- Runs only in `bindings/uniffi/build javadoc` and `tests/run site`, because it is slow. -->
        <groupId>org.jetbrains.dokka</groupId>
        <artifactId>dokka-maven-plugin</artifactId>
        <version>2.2.0</version>
        <configuration>
          <offlineMode>true</offlineMode>
          <outputDir>${project.build.directory}/javadoc</outputDir>
          <perPackageOptions>
            <packageOptions>
              <matchingRegex>org\.baokit\.ffi</matchingRegex>
              <suppress>true</suppress>
            </packageOptions>
          </perPackageOptions>
        </configuration>
        <executions>
          <execution>
            <!-- The site's reference. It includes org.baokit.ffi, which declares the result types and the operator API. -->
            <id>site</id>
            <configuration>
              <outputDir>${baokit.reference}</outputDir>
              <reportUndocumented>true</reportUndocumented>
              <suppressInheritedMembers>true</suppressInheritedMembers>
              <includes><include>${project.basedir}/packages.txt</include></includes>
              <perPackageOptions>
                <packageOptions>
                  <matchingRegex>org\.baokit\.ffi</matchingRegex>
                  <suppress>false</suppress>
                  <reportUndocumented>false</reportUndocumented>
                </packageOptions>
              </perPackageOptions>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
