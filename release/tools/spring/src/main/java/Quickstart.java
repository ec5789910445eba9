import org.springframework.boot.SpringApplication;

/** Prints a secret that the starter imports as a property. */
public class Quickstart {
  public static void main(String[] args) {
    String[] settings = {"--spring.config.import=baokit:secret/baokit/quickstart"};
    try (var context = SpringApplication.run(Quickstart.class, settings)) {
      System.out.println("token: " + context.getEnvironment().getProperty("token"));
    }
  }
}
