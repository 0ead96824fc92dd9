'use strict';
// The retry budget.

const WINDOW_MS = 10_000;
const SLOT_MS = 100;

/** Counts requests and retries over a sliding window. */
class RetryBudget {
  #slots = []; // The newest is first.

  /** Counts a request. */
  deposit(now) {
    this.#slot(now).requests++;
  }

  /** Counts a retry and returns true if the budget allows one. */
  withdraw(now, { ratio, min_per_second: minPerSecond }) {
    const current = this.#slot(now);
    const sum = (field) => this.#slots.reduce((n, slot) => n + slot[field], 0);
    const limit = Math.max(ratio * sum('requests'), minPerSecond * WINDOW_MS / 1000);
    if (sum('retries') + 1 > limit) return false;
    current.retries++;
    return true;
  }

  #slot(now) {
    const slots = this.#slots;
    if (slots.length === 0 || now >= slots[0].end) {
      slots.unshift({ end: now + SLOT_MS, requests: 0, retries: 0 });
      while (slots.at(-1).end <= now - WINDOW_MS) slots.pop();
    }
    return slots[0];
  }
}

module.exports = { RetryBudget };
