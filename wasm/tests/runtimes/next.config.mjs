// Without this, Next queries the npm registry for advisories.
export default { experimental: { agentUpgrade: false } };
