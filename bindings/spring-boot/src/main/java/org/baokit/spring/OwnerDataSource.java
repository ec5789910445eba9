package org.baokit.spring;

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.util.DriverDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import org.baokit.BaokitException;
import org.baokit.BlockingKept;
import org.baokit.SecretValue;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/**
 * Opens connections that have switched to the tables' owner.
 *
 * <p>They aren't pooled, because such a session keeps its privileges after its user is revoked.
 */
final class OwnerDataSource extends DelegatingDataSource {
  private final BlockingKept credential;
  private final String role;
  private final HikariConfig pool;

  OwnerDataSource(String url, HikariConfig pool, BlockingKept credential, String role) {
    super(
        new DriverDataSource(
            url, pool.getDriverClassName(), pool.getDataSourceProperties(), null, null));
    this.credential = credential;
    this.role = role;
    this.pool = pool;
  }

  @Override
  public Connection getConnection() throws SQLException {
    try (SecretValue login = credential.current().getValue()) {
      return getConnection(login.exposeField("username"), login.exposeField("password"));
    } catch (BaokitException error) {
      throw new SQLException("no valid database credential: " + error.getMessage(), error);
    }
  }

  @Override
  public Connection getConnection(String username, String password) throws SQLException {
    Connection connection = super.getConnection(username, password);
    try (Statement statement = connection.createStatement()) {
      // Flyway must see the same schema as the application.
      if (pool.getSchema() != null) {
        connection.setSchema(pool.getSchema());
      }
      if (pool.getConnectionInitSql() != null) {
        statement.execute(pool.getConnectionInitSql());
      }
    } catch (SQLException error) {
      connection.close();
      throw error;
    }
    if (role.equals("none")) {
      return connection;
    }
    try (PreparedStatement statement =
        connection.prepareStatement("SELECT set_config('role', ?, false)")) {
      statement.setString(1, role);
      statement.execute();
      return connection;
    } catch (SQLException error) {
      connection.close();
      throw new SQLException(
          "could not switch to "
              + ClientSettings.OWNER_ROLE
              + ": "
              + error.getMessage()
              + "; make the user a member of that role",
          error.getSQLState(),
          error);
    }
  }
}
