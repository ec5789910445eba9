package org.baokit.spring;

import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Import;

/**
 * Adds the pool to slices such as {@code @DataJpaTest} if they use the application's database. With
 * an embedded database or a container, they need no client.
 */
@AutoConfiguration(
    afterName =
        "org.springframework.boot.testcontainers.service.connection.ServiceConnectionAutoConfiguration",
    beforeName = BaokitDataSourceAutoConfiguration.BOOT_POOL)
@Conditional(PropertyConditions.Credential.class)
@ConditionalOnProperty(name = "spring.test.database.replace", havingValue = "none")
@ConditionalOnMissingBean(type = BaokitDataSourceAutoConfiguration.DETAILS)
@Import({BaokitAutoConfiguration.class, BaokitDataSourceAutoConfiguration.class})
final class TestSliceAutoConfiguration {}
