package org.baokit.springtests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.baokit.spring.BaokitAutoConfiguration;
import org.baokit.spring.BaokitDataSourceAutoConfiguration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.context.PropertyPlaceholderAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration;
import org.springframework.boot.logging.LogLevel;
import org.springframework.boot.logging.LoggingSystem;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.StandardEnvironment;

/** Starts applications from configuration files, and captures their logs. */
abstract class ApplicationFixture {
  /** Part of each value that must stay hidden. */
  static final String MARKER = "hunter2";

  static final String ROOT = "baokit.url=" + Servers.OPENBAO + "\nbaokit.token=root\n";

  /** The application's environment variables. */
  final Map<String, Object> variables = new HashMap<>();

  @TempDir Path folder;
  private final ByteArrayOutputStream log = new ByteArrayOutputStream();
  private final PrintStream standardOutput = System.out;
  private ConfigurableApplicationContext context;

  /** The starter alone, which starts quickly. */
  @ImportAutoConfiguration({
    PropertyPlaceholderAutoConfiguration.class,
    BaokitAutoConfiguration.class,
    BaokitDataSourceAutoConfiguration.class
  })
  static class Minimal {}

  /** Everything but Hibernate, which starts slowly. */
  @EnableAutoConfiguration(exclude = HibernateJpaAutoConfiguration.class)
  static class Full {}

  @BeforeEach
  void captureLog() {
    System.setOut(new PrintStream(log, true, UTF_8));
  }

  @AfterEach
  void stop() {
    if (context != null) {
      context.close();
    }
    // The level would outlive the application, and apply to the next one that fails early.
    LoggingSystem.get(getClass().getClassLoader()).setLogLevel(null, LogLevel.INFO);
    System.setOut(standardOutput);
    assertThat(log().lines().filter(line -> line.contains(MARKER))).isEmpty();
  }

  String log() {
    return log.toString(UTF_8);
  }

  ConfigurableApplicationContext start(String properties, Class<?>... sources) throws IOException {
    Files.writeString(folder.resolve("application.properties"), properties);
    StandardEnvironment environment =
        new StandardEnvironment() {
          @Override
          public Map<String, Object> getSystemEnvironment() {
            return variables;
          }
        };
    context =
        new SpringApplicationBuilder(sources.length == 0 ? new Class<?>[] {Minimal.class} : sources)
            .environment(environment)
            .registerShutdownHook(false)
            .properties(
                "spring.main.web-application-type=none",
                "spring.main.banner-mode=off",
                "spring.data.jpa.repositories.enabled=false",
                "spring.liquibase.enabled=false",
                "spring.flyway.enabled=false")
            .run("--spring.config.location=" + folder.toUri());
    return context;
  }

  /** Returns the failure analysis of an application that must not start. */
  String failure(String properties, Class<?>... sources) {
    int before = log().length();
    assertThatThrownBy(() -> start(properties, sources));
    String text = log().substring(before);
    assertThat(text).contains("APPLICATION FAILED TO START");
    return text.substring(text.indexOf("APPLICATION FAILED TO START"));
  }

  /**
   * Runs an application without the jars that match {@code libraries}, and returns its output. Uses
   * another JVM, because a filtering class loader would only affect the conditions.
   */
  String runWithout(String libraries, String properties, Class<?> source) throws Exception {
    String classPath =
        Stream.of(System.getProperty("java.class.path").split(File.pathSeparator))
            .filter(entry -> !entry.matches(".*(" + libraries + ").*\\.jar"))
            .collect(Collectors.joining(File.pathSeparator));
    Files.writeString(folder.resolve("application.properties"), properties);
    Path output = folder.resolve("output");
    Process java =
        new ProcessBuilder(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1",
                "-cp",
                classPath,
                "org.springframework.boot.SpringApplication",
                "--spring.main.web-application-type=none",
                "--spring.main.sources=" + source.getName())
            .directory(folder.toFile())
            .redirectErrorStream(true)
            .redirectOutput(output.toFile())
            .start();
    try {
      assertThat(java.waitFor(3, TimeUnit.MINUTES)).isTrue();
    } finally {
      java.destroyForcibly();
    }
    return Files.readString(output);
  }
}
