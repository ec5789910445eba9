// Uses the classes that need baokit's optional dependencies.

package app;

import com.zaxxer.hikari.HikariConfig;
import io.opentelemetry.api.OpenTelemetry;
import java.sql.SQLException;
import java.util.Map;
import org.baokit.BlockingClient;
import org.baokit.BlockingKept;
import org.baokit.Client;
import org.baokit.KeptDataSource;
import org.baokit.OkHttpTransport;
import org.baokit.opentelemetry.BaokitTelemetry;

public final class Extras {
    public static void main(String[] arguments) throws Exception {
        String uri = "openbao+kv2://secret/database";
        HikariConfig config = new HikariConfig();
        config.setJdbcUrl("jdbc:none:app");
        try (BlockingClient client = Client.builder().fromEnv().transport(new OkHttpTransport()).buildBlocking()) {
            BaokitTelemetry.instrument(client, OpenTelemetry.noop());
            client.write(uri, Map.of("username", "app", "password", "unused"));
            try (BlockingKept kept = client.keep(uri); KeptDataSource pool = new KeptDataSource(config, kept)) {
                pool.getConnection();
            } catch (RuntimeException | SQLException error) {
                System.out.println(error.getCause().getMessage());
            }
        }
    }
}
