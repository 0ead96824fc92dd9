// A typed call with a fallback, and a local client as its test double.
import { type Circuit, Client } from 'regent-client';

function priceOf(prices: Circuit, item: string): Promise<number | 'unknown'> {
  return prices.call(async () => item.length, { retry: true, fallback: () => 'unknown' as const });
}

const prices = Client.local().circuit('prices', { defaults: { timeout_ms: 60_000 } });
prices.onStateChange((from, to) => console.log(`${from} -> ${to}`));
console.log(await priceOf(prices, 'tea'));
prices.force('open');
console.log(await priceOf(prices, 'tea'));
