/**
 * The reason to skip a test, for each of its needs that `npm test` hasn't found. It is empty in `tests/run`, so a missing
 * need fails the test there.
 *
 * @type {{ openbao?: string, openssl?: string, flowServer?: string }}
 */
export const missing = JSON.parse(process.env.BAOKIT_MISSING ?? "{}");
