// Checked by tsc. It is never run.
import express from 'express';
import regent, { CircuitOpenError, circuit } from 'regent-client';

const pay = regent.circuit('payments').wrap(async (cents: number) => `${cents}`);
const receipt: string = await pay(10);
// @ts-expect-error: The parameter types are preserved.
pay('ten');

const guarded: typeof fetch = circuit('payments').fetch;
await circuit('payments').call(({ signal }) => guarded(receipt, { signal }), {
  classify: (_, error) => (error instanceof CircuitOpenError && error.retryAfterMs > 0 ? 'failure' : undefined),
});
// @ts-expect-error: The result may be the fallback's.
const cents: number = await circuit('payments').call(() => 1, { fallback: () => null });
express().use(regent.middleware('web'));
