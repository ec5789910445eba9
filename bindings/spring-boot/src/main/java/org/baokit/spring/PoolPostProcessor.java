package org.baokit.spring;

import com.zaxxer.hikari.HikariDataSource;
import javax.management.MalformedObjectNameException;
import javax.management.ObjectName;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.Bean;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jmx.export.MBeanExporter;

/** Applies the JMX and {@code connection-fetch} settings, which Boot applies only to its pool. */
final class PoolPostProcessor implements BeanPostProcessor, Ordered {
  private final ObjectProvider<MBeanExporter> exporter;
  private final Environment environment;

  private PoolPostProcessor(ObjectProvider<MBeanExporter> exporter, Environment environment) {
    this.exporter = exporter;
    this.environment = environment;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (!name.equals(BaokitDataSourceAutoConfiguration.POOL)
        || !(bean instanceof HikariDataSource pool)) {
      return bean;
    }
    String fetch = environment.getProperty("spring.datasource.connection-fetch");
    boolean isLazy = "lazy".equalsIgnoreCase(fetch);
    if (pool.isRegisterMbeans()) {
      // HikariCP's own MBean would conflict with Spring's.
      exporter.ifUnique(it -> it.addExcludedBean(name));
    } else if (isLazy) {
      // The exporter will see only the proxy, which isn't an MBean.
      exporter.ifUnique(it -> it.registerManagedResource(pool, objectName()));
    }
    return isLazy ? new LazyConnectionDataSourceProxy(pool) : pool;
  }

  /** Returns the name that the exporter gives the pool without a proxy. */
  private static ObjectName objectName() {
    try {
      return new ObjectName("org.baokit:name=dataSource,type=KeptDataSource");
    } catch (MalformedObjectNameException error) {
      throw new IllegalStateException(error);
    }
  }

  /** Comes before tracing libraries, which wrap the pool. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  static final class Registration {
    @Bean
    static PoolPostProcessor baokitPoolPostProcessor(
        ObjectProvider<MBeanExporter> exporter, Environment environment) {
      return new PoolPostProcessor(exporter, environment);
    }
  }
}
