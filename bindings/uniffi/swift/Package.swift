// swift-tools-version: 6.0

// The script `package` adds the generated sources and the Rust library to this manifest.

import PackageDescription

#if os(Linux)
    // SwiftPM accepts a library's search path from a pkg-config file, but not from the manifest of a dependency.
    let library = Target.systemLibrary(
        name: "baokitFFI", path: "linux", pkgConfig: "\(Context.packageDirectory)/linux/baokit.pc")
#else
    let library = Target.binaryTarget(name: "baokitFFI", path: "baokitFFI.xcframework")
#endif

let package = Package(
    name: "baokit",
    platforms: [.iOS(.v15), .macOS(.v12)],
    products: [.library(name: "Baokit", targets: ["Baokit"])],
    targets: [
        library,
        // UniFFI's async callbacks don't compile in language mode 6.
        .target(name: "BaokitGenerated", dependencies: ["baokitFFI"], swiftSettings: [.swiftLanguageMode(.v5)]),
        .target(name: "Baokit", dependencies: ["BaokitGenerated"], resources: [.copy("PrivacyInfo.xcprivacy")]),
    ]
)
