// The length of a body on the wire.

const encoder = new TextEncoder();

/**
 * The length in UTF-8, which is up to three times the number of characters.
 * @param {string} text
 */
export const byteLengthOf = (text) => (/[^\0-\x7f]/.test(text) ? encoder.encode(text).length : text.length);
