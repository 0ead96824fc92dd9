'use strict';
// Refuses results whose work ends after their function, and so would always be a success.

const { Socket } = require('node:net');
const { types } = require('node:util');

const has = (value, method) => typeof value[method] === 'function';

// Responses, cursors and open files and sockets can be iterated, but they are what was asked for.
const isHandle = (value) =>
  Number.isInteger(value.statusCode) || ((has(value, 'close') || value instanceof Socket) && !value.pending);

/** Returns the name of a lazy value's kind and how to guard it, or null for another value. */
function recognize(value) {
  if (types.isGeneratorObject(value)) return ['generator', 'iterate over it'];
  if (has(value, 'subscribe') && (has(value, '@@observable') || has(value, Symbol.observable))) {
    return has(value, 'close') ? null : ['Observable', 'call lastValueFrom() on it'];
  }
  if (!has(value, Symbol.asyncIterator) || isHandle(value)) return null;
  if (has(value, 'pipe') || has(value, 'tee')) return ['stream', 'read it, or await its pipeline(),'];
  // Another iterable that has data of its own is something like the first page of a list.
  return has(value, 'next') || Object.keys(value).length === 0 ? ['iterator', 'iterate over it'] : null;
}

/** Returns the error for a lazy result, or null for an ordinary one. */
function refuseLazy(circuit, result) {
  let lazy = null;
  try {
    if (result && typeof result === 'object') lazy = recognize(result);
    if (lazy && has(result, 'pipe')) result.on?.('error', () => {}).destroy();
    else if (lazy && result instanceof ReadableStream) result.cancel().catch(() => {});
  } catch {
    // The getters of an arbitrary result can throw.
  }
  return lazy && new TypeError(`circuit ${circuit} cannot see whether the ${lazy[0]} that the function returned ` +
    `fails: ${lazy[1]} inside the function, or guard the calls that it makes`);
}

module.exports = { refuseLazy };
