// The entry chorus-client/node. It reads files, so the main entry, which browsers load, must not import it.

import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { Chorus } from "./chorus.js";
import { refuseUnknown } from "./errors.js";
import { nodeFetch } from "./node-fetch.js";

const CURE = "Copy the whole folder that Client cluster admit wrote";

/**
 * A client with the addresses, the token and the authority in the folder that `Client cluster admit` has written.
 * @param {string | URL} folder
 * @param {Pick<import("./chorus.js").ChorusOptions, "timeoutMs" | "onError">} options
 */
export function fromKeyring(folder, { timeoutMs, onError, ...rest } = {}) {
  refuseUnknown(rest);
  const path = folder instanceof URL ? fileURLToPath(folder) : folder;
  if (typeof path !== "string" || path === "") throw new TypeError("fromKeyring needs the path of a folder");
  const urls = readUrls(resolve(path, "addresses.json"));
  const token = readToken(resolve(path, "token"));
  const authority = readAuthority(resolve(path, "ca.crt"));
  if (authority && !urls.every((url) => url.trim().startsWith("https:"))) {
    throw new Error(
      `${resolve(path, "addresses.json")} has an http:// URL, to which the token would be sent unencrypted. ` +
        "Use https://, or remove ca.crt if the cluster has no TLS",
    );
  }
  return new Chorus(urls, { token, timeoutMs, onError, fetch: authority ? nodeFetch(authority) : undefined });
}

/**
 * @param {string} path
 * @returns {string[]}
 */
function readUrls(path) {
  const text = readText(path);
  if (text === undefined) throw new Error(`there is no file ${path}. ${CURE}`);
  let urls;
  try {
    urls = JSON.parse(text)?.http;
  } catch (cause) {
    throw new Error(`${path} is not valid JSON. ${CURE}`, { cause });
  }
  const isUrl = (/** @type {unknown} */ url) => typeof url === "string" && /^\s*https?:\/\//.test(url);
  if (Array.isArray(urls) && urls.length > 0 && urls.every(isUrl)) return urls;
  throw new Error(`${path} needs a list "http" with the URLs of the HTTP ports, such as "https://alpha:18000"`);
}

/** @param {string} path */
function readToken(path) {
  const token = readText(path)?.trim();
  if (token === undefined || /^[!-~]+$/.test(token)) return token;
  throw new Error(`${path} must hold one token and nothing else. ${CURE}`);
}

/** @param {string} path */
function readAuthority(path) {
  const pem = readText(path);
  try {
    // Node would ignore a damaged file, and then blame the server's certificate.
    if (pem !== undefined) new X509Certificate(pem);
  } catch (cause) {
    throw new Error(`${path} holds no certificate in PEM format. ${CURE}`, { cause });
  }
  return pem;
}

/**
 * Reads UTF-8, or the UTF-16 that Windows PowerShell writes. Returns undefined if the file does not exist.
 * @param {string} path
 */
function readText(path) {
  try {
    const bytes = readFileSync(path);
    const isUtf16 = bytes[0] === 0xff && bytes[1] === 0xfe;
    return new TextDecoder(isUtf16 ? "utf-16le" : "utf-8").decode(bytes).replace(/\r\n?/g, "\n");
  } catch (/** @type {any} */ error) {
    if (error.code === "ENOENT") return undefined;
    throw error;
  }
}
