package org.baokit.spring;

import static org.springframework.context.ConfigurableApplicationContext.ENVIRONMENT_BEAN_NAME;

import java.util.List;
import org.springframework.beans.factory.config.BeanExpressionContext;
import org.springframework.beans.factory.config.BeanExpressionResolver;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.util.ClassUtils;

/**
 * Skips the evaluation of text whose expressions all come from imported values. {@code @Value}
 * evaluates its text after it has replaced the placeholders, which would change a password that
 * looks like an expression, or print it in a syntax error.
 */
record ImportedExpressionFilter(BeanExpressionResolver resolver, List<SecretImporter> importers)
    implements BeanExpressionResolver {
  private static final String START = "#{";
  private static final boolean HAS_CLOUD =
      ClassUtils.isPresent(
          "org.springframework.cloud.context.named.NamedContextFactory",
          ImportedExpressionFilter.class.getClassLoader());

  static void register(ConfigurableApplicationContext context) {
    // The context has no resolver until it is refreshed.
    context.addBeanFactoryPostProcessor(new Installer());
  }

  @Override
  public Object evaluate(String text, BeanExpressionContext context) {
    boolean isLiteral = text != null && text.contains(START) && !hasOwnExpression(text);
    return isLiteral ? text : resolver.evaluate(text, context);
  }

  private boolean hasOwnExpression(String text) {
    // Imported values can overlap, so search the text, and blank them in a copy.
    StringBuilder rest = new StringBuilder(text);
    for (SecretImporter importer : importers) {
      for (String value : importer.values) {
        // A value that is only the delimiter would match every expression of the application.
        if (!value.contains(START) || value.equals(START) && !text.equals(START)) {
          continue;
        }
        for (int at = text.indexOf(value); at >= 0; at = text.indexOf(value, at + 1)) {
          rest.replace(at, at + value.length(), " ".repeat(value.length()));
        }
      }
    }
    return rest.indexOf(START) >= 0;
  }

  /** Wraps a context's resolver, if the application or one of its parents has imports. */
  static final class Installer implements BeanFactoryPostProcessor {
    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory beans) {
      var environment = beans.getBean(ENVIRONMENT_BEAN_NAME, ConfigurableEnvironment.class);
      List<SecretImporter> importers = ImportedSecret.importers(environment);
      if (!importers.isEmpty()) {
        beans.setBeanExpressionResolver(
            new ImportedExpressionFilter(beans.getBeanExpressionResolver(), importers));
      }
      // Even without imports: AOT fixes the children's beans in a build that may have none.
      if (HAS_CLOUD) {
        beans.addBeanPostProcessor(new NamedContextPostProcessor());
      }
    }
  }
}
