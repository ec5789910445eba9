// Decodes an embedded module. Older browsers have no `Uint8Array.fromBase64`.

/** @param {string} encoded */
export function decode(encoded) {
  const binary = atob(encoded);
  const bytes = new Uint8Array(binary.length);
  for (let index = 0; index < bytes.length; index++) bytes[index] = binary.charCodeAt(index);
  return bytes;
}
