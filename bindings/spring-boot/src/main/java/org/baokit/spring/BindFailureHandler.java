package org.baokit.spring;

import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * Removes secrets from the failure of a {@code @ConfigurationProperties} bean before it is thrown.
 * A failure analyzer comes too late: a test, or the caller of a lazy bean, prints the exception.
 */
final class BindFailureHandler extends AbstractBindHandler {
  private Iterable<ConfigurationPropertySource> sources;

  private BindFailureHandler(BindHandler parent) {
    super(parent);
  }

  /** Adds a handler to each binding of the context and of its children. */
  static void register(ConfigurableApplicationContext context) {
    ConfigurationPropertiesBindHandlerAdvisor advisor = BindFailureHandler::new;
    context.getBeanFactory().registerSingleton("baokitBindHandlerAdvisor", advisor);
  }

  @Override
  public <T> Bindable<T> onStart(
      ConfigurationPropertyName name, Bindable<T> target, BindContext context) {
    // Inside a list, the context has only the list's source, but a placeholder can use any.
    if (sources == null) {
      sources = context.getSources();
    }
    return super.onStart(name, target, context);
  }

  @Override
  public Object onFailure(
      ConfigurationPropertyName name, Bindable<?> target, BindContext context, Exception error)
      throws Exception {
    try {
      return super.onFailure(name, target, context, error);
    } catch (BindException nested) {
      // This is a nested property's failure, which this method has already checked.
      throw nested;
    } catch (Exception cause) {
      var failure = new BindFailure(name, target, context.getConfigurationProperty(), cause);
      throw failure.mayShowSecret(sources == null ? context.getSources() : sources)
          ? failure.withoutValues()
          : cause;
    }
  }
}
