package org.baokit.spring;

import java.util.List;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cloud.context.named.NamedContextFactory;
import org.springframework.cloud.context.named.NamedContextFactory.Specification;
import org.springframework.cloud.openfeign.FeignClientFactory;
import org.springframework.cloud.openfeign.FeignClientSpecification;
import org.springframework.util.ClassUtils;

/**
 * Adds the {@link ImportedExpressionFilter} to the child contexts that Spring Cloud creates, such
 * as those of Feign clients and load balancers. They don't inherit their parent's resolver.
 */
final class NamedContextPostProcessor implements BeanPostProcessor {
  /** Spring Cloud applies a specification to every child if its name starts with "default.". */
  private static final String NAME = "default.baokit";

  private static final boolean HAS_FEIGN =
      ClassUtils.isPresent(
          "org.springframework.cloud.openfeign.FeignClientFactory",
          NamedContextPostProcessor.class.getClassLoader());

  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    // Despite its name, setConfigurations adds to the factory's specifications.
    Specification filter = new FilterSpecification();
    if (HAS_FEIGN && bean instanceof FeignClientFactory feign) {
      // Feign casts each specification to its own class.
      feign.setConfigurations(
          List.of(new FeignClientSpecification(NAME, "default", filter.getConfiguration())));
    } else if (bean instanceof NamedContextFactory<?>) {
      // The base class uses only the interface.
      @SuppressWarnings("unchecked")
      var factory = (NamedContextFactory<Specification>) bean;
      factory.setConfigurations(List.of(filter));
    }
    return bean;
  }

  private static final class FilterSpecification implements Specification {
    @Override
    public String getName() {
      return NAME;
    }

    @Override
    public Class<?>[] getConfiguration() {
      return new Class<?>[] {ImportedExpressionFilter.Installer.class};
    }
  }
}
