//! The advice for a TLS failure in Kotlin and Swift, where each transport trusts other CAs.

/// Returns the advice for the application's HTTP stack, for a request to `url` on the operating system `os`. For an
/// `http://` URL, the failure means that the platform forbids cleartext.
pub(crate) fn tls_advice(os: &str, url: &str) -> &'static str {
    match (os, url.starts_with("http://")) {
        ("android", true) => "use https://, or permit cleartext for this host in the network security configuration",
        ("ios", true) => "use https://, or add an App Transport Security exception for this host to Info.plist",
        (_, true) => "use https://, or permit cleartext in OkHttp's connectionSpecs or in App Transport Security",
        ("android", false) => {
            "check the address, the device's clock, and the certificate's names, dates and pins; trust a private CA in \
             the network security configuration or the OkHttpClient; add a client certificate if the server \
             requires one"
        }
        ("ios", false) => {
            "check the address, the device's clock, and the certificate's names, dates and pins; trust a private CA in \
             a configuration profile or the URLSession's delegate; add a client certificate if the server requires one"
        }
        ("linux", false) => {
            "check the address and port, and the certificate's names, dates and pins; trust a private CA in the \
             system's trust store or the OkHttpClient; add a client certificate if the server requires one"
        }
        (_, false) => {
            "check the address and port, and the certificate's names, dates and pins; trust a private CA in the \
             system's trust store, the OkHttpClient or the URLSession's delegate; add a client certificate if the \
             server requires one"
        }
    }
}
