package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;

import com.sun.net.httpserver.HttpServer;
import feign.RequestInterceptor;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.baokit.springtests.ExpressionTest.OwnExpressions;
import org.baokit.springtests.ExpressionTest.Password;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.cloud.context.named.NamedContextFactory;
import org.springframework.cloud.loadbalancer.annotation.LoadBalancerClient;
import org.springframework.cloud.loadbalancer.config.LoadBalancerAutoConfiguration;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.cloud.openfeign.EnableFeignClients;
import org.springframework.cloud.openfeign.FeignAutoConfiguration;
import org.springframework.cloud.openfeign.FeignClient;
import org.springframework.cloud.openfeign.FeignClientFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.web.bind.annotation.GetMapping;

/** {@code @Value} in Spring Cloud's child contexts, with imports that look like expressions. */
class NamedContextTest extends ApplicationFixture {
  private static final String IMPORT =
      ROOT + "spring.config.import=baokit:secret/named\nsum=#{1 + 2}\nhosts=x,y\n";

  @FeignClient(
      name = "partner",
      url = "${partner.url}",
      configuration = {PartnerLogin.class, OwnExpressions.class})
  interface Partner {
    @GetMapping("/")
    void call();
  }

  static class PartnerLogin {
    @Bean
    RequestInterceptor login(@Value("${password}") String password) {
      return request -> request.headerLiteral("X-Password", password);
    }
  }

  @EnableFeignClients(clients = Partner.class)
  @ImportAutoConfiguration(FeignAutoConfiguration.class)
  static class WithFeign {}

  @LoadBalancerClient(name = "partner", configuration = Password.class)
  @ImportAutoConfiguration(LoadBalancerAutoConfiguration.class)
  static class WithLoadBalancer {}

  interface OwnSpecification extends NamedContextFactory.Specification {}

  static class OwnFactory extends NamedContextFactory<OwnSpecification> {
    OwnFactory() {
      super(Password.class, "own", "own.name");
    }
  }

  @Import(OwnFactory.class)
  static class PrintsPassword {
    @Bean
    ApplicationRunner print(OwnFactory factory) {
      return _ -> IO.println("password: " + factory.getInstance("one", Password.class).password);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"ab#{7}cd", MARKER + "#{open", "#{${sum}}"})
  void feignClientSendsThePasswordUnchangedAndOwnExpressionsWork(String password) throws Exception {
    Servers.write("named", Map.of("password", password));
    List<String> received = new CopyOnWriteArrayList<>();
    HttpServer partner = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    partner.createContext(
        "/",
        exchange -> {
          received.add(exchange.getRequestHeaders().getFirst("X-Password"));
          exchange.sendResponseHeaders(204, -1);
          exchange.close();
        });
    partner.start();
    try {
      String url = "partner.url=http://127.0.0.1:" + partner.getAddress().getPort();
      var context = start(IMPORT + url, Minimal.class, WithFeign.class);
      context.getBean(Partner.class).call();
      assertThat(received).containsExactly(password);
      var own =
          context.getBean(FeignClientFactory.class).getInstance("partner", OwnExpressions.class);
      assertThat(own.product).isEqualTo(42);
      assertThat(own.sum).isEqualTo(3);
    } finally {
      partner.stop(0);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"ab#{7}cd", MARKER + "#{open"})
  void loadBalancerGetsThePasswordUnchanged(String password) throws Exception {
    Servers.write("named", Map.of("password", password));
    var context = start(IMPORT, Minimal.class, WithLoadBalancer.class);
    var factory = context.getBean(LoadBalancerClientFactory.class);
    assertThat(factory.getInstance("partner", Password.class).password).isEqualTo(password);
  }

  @Test
  void ownFactoryGetsThePasswordUnchangedWithoutFeign() throws Exception {
    Servers.write("named", Map.of("password", "ab#{7}cd"));
    assertThat(runWithout("feign|loadbalancer", IMPORT, PrintsPassword.class))
        .contains("password: ab#{7}cd");
  }

  @Test
  void applicationWithoutImportsEvaluatesEveryExpression() throws Exception {
    var context = start(ROOT + "password=ab#{7}cd", Minimal.class, OwnFactory.class);
    assertThat(context.getBean(OwnFactory.class).getInstance("one", Password.class).password)
        .isEqualTo("ab7cd");
  }
}
