// Which cluster a client belongs to; see docs/design/http-clients.md.

import { ChorusError, isOutageStatus } from "./errors.js";

export const CLUSTER_HEADER = "X-Chorus-Cluster";

/**
 * @typedef {object} Cluster What a server says in the header.
 * @property {string} id
 * @property {string} store Empty unless it is a group of a sharded store.
 * @property {string[]} ancestors The clusters from which it was restored.
 */

/**
 * @typedef {object} Answer The response of one server to a survey.
 * @property {string} url
 * @property {Cluster} cluster
 * @property {boolean} isReady
 */

/**
 * @param {string} header
 * @returns {Cluster}
 */
export function clusterOf(header) {
  const [id, ...words] = header.split(" ");
  const valuesOf = (/** @type {string} */ prefix) =>
    words.filter((word) => word.startsWith(prefix)).map((word) => word.slice(prefix.length));
  return { id, store: valuesOf("store=")[0] ?? "", ancestors: valuesOf("from=") };
}

/** A client chooses once, when its servers agree. It moves only to a cluster that was restored from its own. */
export class ClusterChoice {
  /** @type {Record<string, string>} For each request. A server of another cluster refuses it. */
  headers = {};
  /** @type {Cluster | undefined} */
  #own;
  /** @type {Cluster | undefined} A cluster that has refused a request, and was restored from the own one. */
  #heir;
  #hasCompared;
  #mergedHeader = "";
  #onError;

  /**
   * @param {number} serverCount
   * @param {(error: unknown) => void} onError
   */
  constructor(serverCount, onError) {
    this.#hasCompared = serverCount === 1;
    this.#onError = onError;
  }

  get needsSurvey() {
    return !this.#hasCompared || this.#heir !== undefined;
  }

  /**
   * Takes the response to a request.
   * @param {number} status
   * @param {string | null | undefined} header
   */
  note(status, header) {
    const isServed = !isOutageStatus(status);
    this.#hasCompared ||= isServed;
    if (!header || header === this.#mergedHeader) return;
    const cluster = clusterOf(header);
    const own = this.#own;
    if (isServed && (!own || areOne(cluster, own) || hasReplacedGroup(cluster, own))) {
      this.#merge(cluster);
      this.#mergedHeader = header;
    } else if (own && cluster.ancestors.some((id) => id === own.id || id === own.store)) {
      this.#heir = cluster;
    }
  }

  /**
   * Throws if the servers of a new client belong to two clusters.
   * @param {Answer[]} answers
   */
  decide(answers) {
    const [own, heir] = [this.#own, this.#heir];
    this.#heir = undefined;
    if (!own) {
      this.#choose(answers);
      return;
    }
    // A restored cluster that runs beside the own one may be a drill.
    if (!heir || answers.some(({ cluster }) => areOne(cluster, own))) return;
    this.#take(heir);
    const detail = `cluster ${heir.id} was restored from ${own.id}, and has replaced it; writes may be lost`;
    this.#onError(new ChorusError({ code: "cluster_replaced", detail }));
  }

  /** @param {Answer[]} all */
  #choose(all) {
    // An old machine that has returned without a majority can do no harm.
    const ancestors = all.flatMap(({ cluster }) => cluster.ancestors);
    const answers = all.filter(({ cluster, isReady }) => isReady || !ancestors.includes(cluster.id));
    for (const one of answers) {
      const other = answers.find(({ cluster }) => !areOne(cluster, one.cluster));
      if (other) throw twoClusters(one, other);
    }
    for (const { cluster } of answers) this.#merge(cluster);
    this.#hasCompared ||= answers.length > 0;
  }

  /** @param {Cluster} cluster */
  #merge({ id, store, ancestors }) {
    const own = this.#own;
    // A replica that is still applying its log may not know its store yet.
    this.#take({
      id,
      store: store || (own?.store ?? ""),
      ancestors: [...new Set([...ancestors, ...(own?.ancestors ?? [])])],
    });
  }

  /** @param {Cluster} cluster */
  #take(cluster) {
    const { id, store, ancestors } = cluster;
    const words = store ? [id, `store=${store}`, ...ancestors.map((one) => `from=${one}`)] : [id];
    this.#own = cluster;
    this.headers = { [CLUSTER_HEADER]: words.join(" ") };
  }
}

/**
 * An old server of a restored group still names the store, but is no longer a part of it.
 * @param {Cluster} one
 * @param {Cluster} other
 */
function areOne(one, other) {
  if (one.ancestors.includes(other.id) || other.ancestors.includes(one.id)) return false;
  return one.id === other.id || (one.store !== "" && one.store === other.store);
}

/**
 * Whether an operator has restored a group, and rebound it to the same store.
 * @param {Cluster} cluster
 * @param {Cluster} group
 */
const hasReplacedGroup = (cluster, group) =>
  cluster.ancestors.includes(group.id) && cluster.store !== "" && cluster.store === group.store;

/**
 * @param {Answer} one
 * @param {Answer} other
 */
function twoClusters(one, other) {
  const places = `${one.url} to ${one.cluster.id}, ${other.url} to ${other.cluster.id}`;
  return new ChorusError({
    code: "two_clusters",
    // A server that is not ready may be about to learn that it belongs to the same sharded store.
    status: one.isReady && other.isReady ? 409 : 503,
    detail: `the servers belong to two clusters: ${places}`,
    cure: "List servers of one cluster only. After a restore, stop the servers of the old one",
    unsent: "two_clusters",
  });
}
