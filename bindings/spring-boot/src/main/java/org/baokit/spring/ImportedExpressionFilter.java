package org.baokit.spring;

import java.util.List;
import org.springframework.beans.factory.config.BeanExpressionContext;
import org.springframework.beans.factory.config.BeanExpressionResolver;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * Skips the evaluation of text whose expressions all come from imported values. {@code @Value}
 * evaluates its text after it has replaced the placeholders, which would change a password that
 * looks like an expression, or print it in a syntax error.
 */
record ImportedExpressionFilter(BeanExpressionResolver resolver, List<SecretImporter> importers)
    implements BeanExpressionResolver {
  private static final String START = "#{";

  /** Wraps the context's resolver, if the application or one of its parents has imports. */
  static void register(ConfigurableApplicationContext context) {
    // The context has no resolver until it is refreshed.
    context.addBeanFactoryPostProcessor(
        beans -> {
          List<SecretImporter> importers = ImportedSecret.importers(context.getEnvironment());
          if (!importers.isEmpty()) {
            beans.setBeanExpressionResolver(
                new ImportedExpressionFilter(beans.getBeanExpressionResolver(), importers));
          }
        });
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
}
