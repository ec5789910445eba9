module app {
    requires baokit;

    // Only app.Extras needs these, so that app.Main shows that baokit runs without them.
    requires static com.zaxxer.hikari;
    requires static io.opentelemetry.api;
    requires static java.sql;
    requires static okhttp3;
}
