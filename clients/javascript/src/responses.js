/** The method by which a response of this package's own fetch reads its body, without a web stream. */
export const READ_TEXT = Symbol("read text");

// A body up to this length has no progress worth reporting, and a reader of its stream would slow a lone call down.
const SHORT_BYTES = 1 << 10;

const decoder = new TextDecoder();

/**
 * Reads a body as `json()` does, but reports each piece that arrives.
 * @param {Response & {[READ_TEXT]?: (onPiece: (bytes: number) => void) => Promise<string>}} response
 * @param {AbortSignal} signal
 * @param {(bytes: number) => void} onPiece
 */
export async function readJson(response, signal, onPiece) {
  if (response[READ_TEXT]) return JSON.parse(await response[READ_TEXT](onPiece));
  const length = Number(response.headers?.get("Content-Length"));
  if (length > 0 && length <= SHORT_BYTES) {
    const json = await response.json();
    onPiece(length);
    return json;
  }
  const reader = response.body?.getReader?.();
  // A program's own fetch may have no stream.
  if (!reader) return response.json();
  // After a garbage collection, Node's fetch may no longer pass an abort on to the body, which would stay open.
  signal.addEventListener("abort", () => reader.cancel().catch(() => {}));
  const pieces = [];
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    pieces.push(piece.value);
    onPiece(piece.value.length);
  }
  return JSON.parse(decoder.decode(joined(pieces)));
}

/** @param {Uint8Array[]} pieces */
export function joined(pieces) {
  if (pieces.length === 1) return pieces[0];
  const whole = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let start = 0;
  for (const piece of pieces) {
    whole.set(piece, start);
    start += piece.length;
  }
  return whole;
}
