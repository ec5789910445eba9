/** Reads, writes and rotates secrets in OpenBao. */
module baokit {
    requires transitive kotlin.stdlib;
    requires transitive kotlinx.coroutines.core;
    requires com.sun.jna;
    requires java.logging;

    // An application that uses KeptDataSource, OkHttpTransport or org.baokit.opentelemetry requires these itself.
    requires static com.zaxxer.hikari;
    requires static io.opentelemetry.api;
    requires static io.opentelemetry.context;
    requires static java.sql;
    requires static okhttp3;

    exports org.baokit;
    // The type aliases of org.baokit, such as Names and HttpRequest, refer to this package.
    exports org.baokit.ffi;
    exports org.baokit.opentelemetry;

    opens org.baokit.ffi to com.sun.jna;
}
