# This package is not under `rules`, so it only holds constants for other packages.
package thresholds

error_rate := 0.05
