/* Scrapes the pods of the cluster's ingress proxies once a second, for all targets together.
 *
 * Only the agent's configuration says which pods and which port are scraped. A target names its
 * back ends, and gets only those of its own namespace. Call all functions on the event loop. */
#pragma once

struct polled_metrics;
struct ingress_scraper;

/* Creates a scraper for the targets of `metrics`, which it borrows. */
struct ingress_scraper *ingress_scraper_new(struct polled_metrics *metrics);

/* Cancels the scrapes and frees the scraper. Accepts NULL. */
void ingress_scraper_free(struct ingress_scraper *scraper);

/* Call it whenever a target with ingress_backends is added or removed. */
void ingress_scraper_invalidate(struct ingress_scraper *scraper);

/* Starts a round, unless the last one still runs or no target has ingress_backends. */
void ingress_scraper_poll(struct ingress_scraper *scraper);
