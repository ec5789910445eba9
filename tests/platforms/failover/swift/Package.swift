// swift-tools-version: 6.0

// The URLSession driver of `tests/run failover`.

import PackageDescription

let package = Package(
    name: "failover-driver",
    platforms: [.macOS(.v13)],
    dependencies: [.package(path: "../../../../target/swift/baokit")],
    targets: [.executableTarget(name: "failover-driver", dependencies: [.product(name: "Baokit", package: "baokit")])]
)
