<?xml version="1.0" encoding="UTF-8"?>
<!-- Runs the AAR's classes under Robolectric, with a Linux library. `tests/run robolectric` copies this project out of the
     source tree, adds ../Smoke.kt and the vector runner, and sets baokit.version, baokit.aar (the unpacked AAR) and
     api.level. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.baokit.tests</groupId>
  <artifactId>robolectric</artifactId>
  <version>0.1.0</version>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <kotlin.compiler.jvmTarget>17</kotlin.compiler.jvmTarget>
    <kotlin.version>2.2.21</kotlin.version>
    <okhttp.version>4.12.0</okhttp.version>
    <jna.version>5.19.1</jna.version>
    <!-- Each Robolectric release accepts one build of each API level: see its DefaultSdkProvider. -->
    <robolectric.version>4.18.1</robolectric.version>
    <android.24>7.0.0_r1-robolectric-r1-i7</android.24>
    <android.37>17-robolectric-16653203-i7</android.37>
  </properties>

  <repositories>
    <!-- Listed first, so that Google's repository is queried only for the androidx.test libraries that Robolectric needs. -->
    <repository><id>central</id><url>https://repo.maven.apache.org/maven2</url></repository>
    <repository><id>google</id><url>https://dl.google.com/dl/android/maven2</url></repository>
  </repositories>

  <dependencies>
    <dependency>
      <!-- This resolves the pom's dependencies. The JVM can't load an AAR, so the next two supply the classes of both AARs. -->
      <groupId>org.baokit</groupId>
      <artifactId>baokit-android</artifactId>
      <version>${baokit.version}</version>
      <type>aar</type>
    </dependency>
    <dependency>
      <groupId>org.baokit</groupId>
      <artifactId>classes</artifactId>
      <version>${baokit.version}</version>
      <scope>system</scope>
      <systemPath>${baokit.aar}/classes.jar</systemPath>
    </dependency>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>${jna.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-stdlib</artifactId>
      <version>${kotlin.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-android</artifactId>
      <version>1.8.1</version>
    </dependency>
    <dependency>
      <groupId>org.robolectric</groupId>
      <artifactId>robolectric</artifactId>
      <version>${robolectric.version}</version>
    </dependency>
    <dependency>
      <groupId>junit</groupId>
      <artifactId>junit</artifactId>
      <version>4.13.2</version>
    </dependency>
    <dependency>
      <groupId>com.squareup.okhttp3</groupId>
      <artifactId>mockwebserver</artifactId>
      <version>${okhttp.version}</version>
    </dependency>
    <dependency>
      <groupId>com.squareup.okhttp3</groupId>
      <artifactId>okhttp-tls</artifactId>
      <version>${okhttp.version}</version>
    </dependency>
    <dependency>
      <!-- The vector runner uses this and the next. -->
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>6.1.3</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-databind</artifactId>
      <version>2.23.1</version>
    </dependency>
    <dependency>
      <!-- The SDK's android.jar isn't in a Maven repository. This and the old stubs below take its place. -->
      <groupId>org.robolectric</groupId>
      <artifactId>android-all-instrumented</artifactId>
      <version>${android.37}</version>
    </dependency>
    <dependency>
      <groupId>com.google.android</groupId>
      <artifactId>android</artifactId>
      <version>4.1.1.4</version>
      <exclusions>
        <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>

  <build>
    <testSourceDirectory>src/test/kotlin</testSourceDirectory>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <execution>
            <id>android</id>
            <phase>generate-test-resources</phase>
            <goals><goal>copy</goal></goals>
            <configuration>
              <artifactItems>
                <artifactItem>
                  <groupId>org.robolectric</groupId>
                  <artifactId>android-all-instrumented</artifactId>
                  <version>${android.24}</version>
                </artifactItem>
                <artifactItem>
                  <groupId>org.robolectric</groupId>
                  <artifactId>android-all-instrumented</artifactId>
                  <version>${android.37}</version>
                </artifactItem>
              </artifactItems>
              <outputDirectory>target/android</outputDirectory>
            </configuration>
          </execution>
          <execution>
            <!-- This plugin can't unpack an AAR, so tests/run does. -->
            <id>androidx</id>
            <phase>generate-test-resources</phase>
            <goals><goal>copy-dependencies</goal></goals>
            <configuration>
              <includeGroupIds>androidx.test</includeGroupIds>
              <stripVersion>true</stripVersion>
            </configuration>
          </execution>
          <execution>
            <!-- On Android, JNA expects its native library beside the application's, and doesn't unpack it. -->
            <id>jnidispatch</id>
            <phase>generate-test-resources</phase>
            <goals><goal>unpack</goal></goals>
            <configuration>
              <artifactItems>
                <artifactItem>
                  <groupId>net.java.dev.jna</groupId>
                  <artifactId>jna</artifactId>
                  <version>${jna.version}</version>
                </artifactItem>
              </artifactItems>
              <includes>com/sun/jna/linux-x86-64/*</includes>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.jetbrains.kotlin</groupId>
        <artifactId>kotlin-maven-plugin</artifactId>
        <version>${kotlin.version}</version>
        <executions>
          <execution>
            <goals><goal>test-compile</goal></goals>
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
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.6</version>
        <dependencies>
          <dependency>
            <!-- Robolectric runs on JUnit 4. Surefire would choose JUnit 5, because its API is present. -->
            <groupId>org.apache.maven.surefire</groupId>
            <artifactId>surefire-junit4</artifactId>
            <version>3.5.6</version>
          </dependency>
        </dependencies>
        <configuration>
          <!-- The library is unoptimised here, so a rotation with steps needs more than the default stack of 1 MiB. -->
          <argLine>
            -Xss2m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC --enable-native-access=ALL-UNNAMED
            --add-opens=java.base/java.io=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED
            --add-opens=java.base/java.net=ALL-UNNAMED --add-opens=java.base/jdk.internal.access=ALL-UNNAMED
          </argLine>
          <!-- Moves this jar behind the stubs. Conscrypt reads Build.VERSION outside Robolectric's sandbox, where an
               instrumented class can't be initialized. -->
          <classpathDependencyExcludes>org.robolectric:android-all-instrumented</classpathDependencyExcludes>
          <additionalClasspathElements>
            <element>${basedir}/target/android/android-all-instrumented-${android.37}.jar</element>
            <element>${basedir}/target/dependency/monitor/classes.jar</element>
            <element>${basedir}/target/dependency/espresso-idling-resource/classes.jar</element>
          </additionalClasspathElements>
          <environmentVariables>
            <LD_LIBRARY_PATH>${baokit.aar}/jni/x86_64:${basedir}/target/dependency/com/sun/jna/linux-x86-64</LD_LIBRARY_PATH>
          </environmentVariables>
          <systemPropertyVariables>
            <!-- JNA and OkHttp recognize Android by the VM's name. -->
            <java.vm.name>Dalvik</java.vm.name>
            <robolectric.enabledSdks>${api.level}</robolectric.enabledSdks>
            <robolectric.offline>true</robolectric.offline>
            <robolectric.dependency.dir>${basedir}/target/android</robolectric.dependency.dir>
          </systemPropertyVariables>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
