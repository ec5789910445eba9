// The Secrets API as a Worker. It sends its requests through the service binding CLUSTER, which trusts the cluster's CA.

import { env } from "cloudflare:workers";
import { SecretsApi } from "baokit/service";

export default new SecretsApi({ fetch: (url, options) => env.CLUSTER.fetch(url, options) });
