# The document calendar is like {"time_zone": "Europe/Berlin", "busy": ["2030-11-29"]}.
package rules.calendar

today := time.format([time.parse_rfc3339_ns(input.time), data.external.calendar.time_zone, "2006-01-02"])

headroom["a busy day"] := 2 if today in data.external.calendar.busy
