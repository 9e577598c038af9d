/**
 * A binary heap, which gives out the item with the lowest `order` first.
 * @template {{order: number}} T
 */
export class Heap {
  /** @type {T[]} */
  #items = [];

  /** @param {T} item */
  push(item) {
    const items = this.#items;
    let at = items.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (items[parent].order <= item.order) break;
      items[at] = items[parent];
      at = parent;
    }
    items[at] = item;
  }

  pop() {
    const items = this.#items;
    const last = items.pop();
    if (!last || items.length === 0) return last;
    const first = items[0];
    let at = 0;
    for (let child = 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && items[child + 1].order < items[child].order) child++;
      if (last.order <= items[child].order) break;
      items[at] = items[child];
      at = child;
    }
    items[at] = last;
    return first;
  }
}
