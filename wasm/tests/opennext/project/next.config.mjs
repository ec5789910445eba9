export default {
  serverExternalPackages: ["baokit"],
  // Without this, Next queries the npm registry for advisories.
  experimental: { agentUpgrade: false },
};
