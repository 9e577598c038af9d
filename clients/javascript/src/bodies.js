// The length of a body on the wire, and how the global fetch gets a long one.

const PIECE_BYTES = 64 << 10;

const encoder = new TextEncoder();

/**
 * The length in UTF-8, which is up to three times the number of characters.
 * @param {string} text
 */
export const byteLengthOf = (text) => (/[^\0-\x7f]/.test(text) ? encoder.encode(text).length : text.length);

/**
 * Node's fetch gives up 300 seconds after it has written the last piece of a body, and a string is one piece. It
 * writes the parts of a Blob one by one, each when the link has taken the one before.
 * @param {typeof fetch} send
 * @returns {typeof fetch}
 */
export const sendingInPieces = (send) => (url, options) => {
  if (typeof options?.body !== "string" || options.body.length <= PIECE_BYTES) return send(url, options);
  const bytes = encoder.encode(options.body);
  const pieces = [];
  for (let start = 0; start < bytes.length; start += PIECE_BYTES) pieces.push(bytes.slice(start, start + PIECE_BYTES));
  return send(url, { ...options, body: new Blob(pieces) });
};
