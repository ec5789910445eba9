package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;

/** {@code @Value} with imported values that look like expressions. */
class ExpressionTest extends ApplicationFixture {
  private static final String IMPORT =
      ROOT + "spring.config.import=baokit:secret/expressions\nsum=#{1 + 2}\n";

  static class Password {
    @Value("${password}")
    String password;
  }

  static class Composed {
    @Value("${url}")
    String url;
  }

  static class OwnExpressions {
    @Value("#{6 * 7}")
    int product;

    @Value("${sum}")
    int sum;

    @Value("${absent:#{null}}")
    String absent;

    @Value("#{'${hosts}'.split(',')}")
    List<String> hosts;
  }

  @ParameterizedTest
  @ValueSource(strings = {"ab#{7}cd", MARKER + "#{open", "#{7}", "a#{1}#{2}", "#{${sum}}", "#{"})
  void importedExpressionArrivesUnchangedAndOwnOnesWork(String password) throws Exception {
    // The prefix is also the start of one of the passwords.
    Servers.write(
        "expressions", Map.of("password", password, "prefix", "a#{1", "hosts", "x,y#{7}"));
    var context = start(IMPORT, Minimal.class, Password.class, OwnExpressions.class);
    assertThat(context.getBean(Password.class).password).isEqualTo(password);
    OwnExpressions own = context.getBean(OwnExpressions.class);
    assertThat(own.product).isEqualTo(42);
    assertThat(own.sum).isEqualTo(3);
    assertThat(own.absent).isNull();
    assertThat(own.hosts).containsExactly("x", "y#{7}");
  }

  @Test
  void importedExpressionsInAnotherPropertyArriveUnchanged() throws Exception {
    Servers.write("expressions", Map.of("login", "ab#{7}cd", "password", MARKER + "#{"));
    var context =
        start(IMPORT + "url=smtp://${login}:${password}@mail", Minimal.class, Composed.class);
    assertThat(context.getBean(Composed.class).url)
        .isEqualTo("smtp://ab#{7}cd:" + MARKER + "#{@mail");
  }

  @Test
  void parentsImportedExpressionArrivesUnchangedInAChild() throws Exception {
    Servers.write("expressions", Map.of("password", "ab#{7}cd"));
    try (var child =
        new SpringApplicationBuilder(Password.class)
            .parent(start(IMPORT))
            .web(WebApplicationType.NONE)
            .registerShutdownHook(false)
            .run()) {
      assertThat(child.getBean(Password.class).password).isEqualTo("ab#{7}cd");
    }
  }
}
