package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import jakarta.validation.Valid;
import jakarta.validation.constraints.Max;
import jakarta.validation.constraints.Pattern;
import jakarta.validation.constraints.Size;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.TestContextManager;
import org.springframework.validation.annotation.Validated;

/** A failure to bind an object with an imported property has no values. Others are Boot's. */
class BindFailureTest extends ApplicationFixture {
  private static final String IMPORT = ROOT + "spring.config.import=baokit:secret/";
  private static final String LAZY = "\nspring.main.lazy-initialization=true\n";

  /** Too short to be recognised in a message, like {@link #MARKER}. */
  private static final String PIN = "x7q";

  @Validated
  @ConfigurationProperties("app")
  record App(
      String password,
      Integer port,
      @Max(10) Integer retries,
      @Size(max = 1) List<String> keys,
      List<Integer> ports,
      Map<String, Integer> limits,
      @Size(max = 1) Map<String, String> partners,
      @Valid Database database,
      List<@Valid Database> replicas,
      Signer signer,
      Legacy legacy) {}

  record Database(
      @Pattern(regexp = "\\d+", message = "${validatedValue} is wrong") String password,
      Integer port) {}

  record Signer(String key) {
    Signer {
      throw new IllegalArgumentException("bad key " + key.toLowerCase(Locale.ROOT));
    }
  }

  static class Legacy {
    private String key;

    public void setKey(String key) {
      this.key = key;
    }

    public void setMode(String mode) {
      throw new IllegalArgumentException(mode + " doesn't suit " + key);
    }
  }

  @ConfigurationProperties(prefix = "app", ignoreInvalidFields = true)
  record Lenient(Integer port, String password) {}

  @EnableConfigurationProperties(App.class)
  static class WithApp {}

  @EnableConfigurationProperties(Lenient.class)
  static class WithLenient {}

  static class DirectBinder {
    DirectBinder(Environment environment) {
      Binder.get(environment).bind("app", App.class);
    }
  }

  @Configuration
  @EnableConfigurationProperties(App.class)
  static class TestedApplication {}

  @SpringBootTest(
      classes = TestedApplication.class,
      webEnvironment = SpringBootTest.WebEnvironment.NONE,
      properties = {
        "baokit.url=${TEST_OPENBAO}",
        "baokit.token=root",
        "spring.config.import=baokit:secret/binding",
        "app.port=${word}"
      })
  static class UsersTest {}

  @BeforeAll
  static void writeSecrets() throws Exception {
    Servers.write(
        "binding",
        Map.of(
            "word",
            MARKER,
            "pin",
            PIN,
            "upperCase",
            MARKER.toUpperCase(Locale.ROOT),
            "joined",
            MARKER + "a," + MARKER + "b",
            "count",
            11));
    Servers.write("beside-it", Map.of("app.password", MARKER));
  }

  @Test
  void springBootTestHidesTheValue() {
    var test = new TestContextManager(UsersTest.class).getTestContext();
    assertHidden(trace(test::getApplicationContext), "could not bind app.port to");
  }

  @ParameterizedTest
  @CsvSource({
    "app.port, app.port to java.lang.Integer: NumberFormatException",
    "app.ports[0], app.ports[0] to",
    "app.ports, app.ports to",
    "app.ports[1], app.ports[1] is unknown",
    "app.limits.daily, app.limits.daily to",
    "app.database.port, app.database.port to",
    "app.database.password, app.database.password violates Pattern",
    "app.replicas[0].password, app.replicas[0].password violates Pattern",
    "app.signer.key, app.signer to",
  })
  void importedValueIsHidden(String property, String expected) throws Exception {
    Servers.write("bound", Map.of(property, MARKER));
    assertHiddenAtStartAndLater(IMPORT + "bound", expected);
  }

  @ParameterizedTest
  @CsvSource({
    "app.port=${word}, app.port to",
    "app.port=a${pin}b, app.port to",
    "app.port=${unset:${pin}}, app.port to",
    "alias=${pin};app.port=${alias}, app.port to",
    "name=pin;app.port=${${name}}, app.port to",
    "app.ports=${joined}, app.ports to",
    "app.keys=${joined}, app.keys violates Size",
    "app.partners.a=${pin};app.partners.b=other, app.partners violates Size",
    "app.signer.key=${upper-case}, app.signer to",
    "app.signer.key=${upperCase}, app.signer to",
    "app.legacy.key=${pin};app.legacy.mode=fast, app.legacy to",
    "app.port=a${baokit.token}, app.port to",
  })
  void valueFromPlaceholderIsHidden(String properties, String expected) throws Exception {
    assertHiddenAtStartAndLater(IMPORT + "binding\n" + properties.replace(';', '\n'), expected);
  }

  @Test
  void placeholderInVariableIsHidden() throws Exception {
    variables.put("APP_SIGNER_KEY", "${pin}");
    assertHiddenAtStartAndLater(IMPORT + "binding", "app.signer to");
  }

  @Test
  void copyOfLongValueIsHidden() throws Exception {
    Servers.write("copied", Map.of("key", MARKER + "-long"));
    assertHiddenAtStartAndLater(IMPORT + "copied\napp.port=" + MARKER + "-long", "app.port to");
  }

  @Test
  void importedListThatFailsSizeIsHidden() throws Exception {
    Servers.write("listed", Map.of("app.keys", List.of(MARKER + "a", MARKER + "b")));
    assertHiddenAtStartAndLater(IMPORT + "listed", "app.keys violates Size");
  }

  @Test
  void invalidFieldBesideImportedOneIsNamedWithoutValues() throws Exception {
    String properties = IMPORT + "beside-it\napp.retries=987654\napp.database.password=visible";
    assertThat(failure(properties, Minimal.class, WithApp.class))
        .contains("app.retries violates Max", "app.database.password violates Pattern")
        .doesNotContain("987654", "visible", "correct the secret");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "app.port=visible",
        "app.port=${unset:visible}",
        // The secret has the same short value, by chance.
        "app.retries=11",
        "app.keys=a,b",
        "app.signer.key=visible",
        "app.ports[1]=1"
      })
  void objectWithoutImportedPropertyIsLeftToBoot(String property) throws Exception {
    // Both files have the property on the same line, which Boot prints.
    String without = property + "\n" + ROOT;
    String with = property + "\n" + IMPORT + "binding";
    assertThat(analysis(with)).isEqualTo(analysis(without));
    assertThat(messages(lazyFailure(with))).isEqualTo(messages(lazyFailure(without)));
  }

  @Test
  void conversionOfAnotherPropertyIsLeftToBoot() throws Exception {
    assertThat(failure(IMPORT + "beside-it\napp.port=visible", Minimal.class, WithApp.class))
        .contains("Value: \"visible\"");
  }

  @Test
  void overriddenImportIsLeftToBoot() throws Exception {
    Servers.write("overridden", Map.of("app.port", MARKER));
    variables.put("APP_PORT", "visible");
    assertThat(failure(IMPORT + "overridden", Minimal.class, WithApp.class))
        .contains("Value: \"visible\"");
  }

  @Test
  void ignoredInvalidFieldStaysIgnored() throws Exception {
    var context =
        start(
            IMPORT + "binding\napp.port=${word}\napp.password=a", Minimal.class, WithLenient.class);
    assertThat(context.getBean(Lenient.class)).isEqualTo(new Lenient(null, "a"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"app.port=${word}", "app.port=a${pin}b", "app.signer.key=${upper-case}"})
  void directBinderCallIsHiddenAtStart(String property) {
    assertHidden(
        failure(IMPORT + "binding\n" + property, Minimal.class, DirectBinder.class),
        "could not bind");
  }

  @Test
  void directBinderCallWithoutImportedPropertyIsLeftToBoot() {
    assertThat(failure(IMPORT + "binding\napp.port=visible", Minimal.class, DirectBinder.class))
        .contains("Value: \"visible\"");
  }

  @ParameterizedTest
  @CsvSource({
    "binding, ''",
    "'', binding",
    "binding, beside-it",
    "beside-it, binding",
  })
  void childContextHidesItsOwnAndItsParentsImports(String parents, String own) throws Exception {
    var parent = start(parents.isEmpty() ? ROOT : IMPORT + parents);
    String properties = (own.isEmpty() ? "" : IMPORT + own + "\n") + "app.port=a${pin}b";
    assertHidden(trace(() -> child(parent, properties)), "could not bind app.port to");
    assertHidden(log(), "could not bind app.port to");
  }

  @Test
  void childContextThatBootDidNotStartHidesTheValue() throws Exception {
    try (var child = new AnnotationConfigApplicationContext()) {
      child.setParent(start(IMPORT + "binding"));
      var own = new MapPropertySource("own", Map.of("app.signer.key", "${pin}"));
      child.getEnvironment().getPropertySources().addFirst(own);
      child.register(WithApp.class);
      assertHidden(trace(child::refresh), "could not bind app.signer to");
    }
  }

  private void assertHiddenAtStartAndLater(String properties, String expected) throws Exception {
    assertHidden(trace(lazyFailure(properties)), expected);
    assertHidden(failure(properties, Minimal.class, WithApp.class), expected);
  }

  private static void assertHidden(String text, String expected) {
    assertThat(text).doesNotContainIgnoringCase(MARKER).doesNotContain(PIN).contains(expected);
  }

  /** Returns the exception of a bean that is bound after the start, which Boot doesn't analyse. */
  private Throwable lazyFailure(String properties) throws Exception {
    try (var context = start(properties + LAZY, Minimal.class, WithApp.class)) {
      return catchThrowable(() -> context.getBean(App.class));
    }
  }

  /** Returns the failure analysis without hash codes, which differ between runs. */
  private String analysis(String properties) {
    return failure(properties, Minimal.class, WithApp.class).replaceAll("@\\p{XDigit}+", "");
  }

  private static List<String> messages(Throwable failure) {
    return Stream.iterate(failure, Objects::nonNull, Throwable::getCause)
        .map(Throwable::toString)
        .toList();
  }

  private static String trace(ThrowingCallable action) {
    return trace(catchThrowable(action));
  }

  private static String trace(Throwable failure) {
    assertThat(failure).isNotNull();
    StringWriter text = new StringWriter();
    failure.printStackTrace(new PrintWriter(text));
    return text.toString();
  }

  private static void child(ConfigurableApplicationContext parent, String properties) {
    new SpringApplicationBuilder(Minimal.class, WithApp.class)
        .parent(parent)
        .registerShutdownHook(false)
        .properties("spring.main.web-application-type=none", "spring.main.banner-mode=off")
        .run(properties.lines().map(line -> "--" + line).toArray(String[]::new));
  }
}
