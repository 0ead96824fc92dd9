# The application of bench_stock_servers.py for Puma. A call to /?SECONDS sleeps that long, and is
# timed as by a Rack middleware. Scrapes go to SCRAPE_HOST:PORT, and wait for no thread of Puma.
require "socket"

lock, count, sum_s = Mutex.new, 0, 0.0
name = "http_request_duration_seconds"
scrapes = TCPServer.new(ENV["SCRAPE_HOST"], ENV["PORT"])

Thread.new do
  loop do
    client = scrapes.accept
    client.gets("\r\n\r\n")
    client.write(lock.synchronize { <<~END })
      HTTP/1.0 200 OK\r
      Content-Type: text/plain; version=0.0.4\r
      \r
      # TYPE #{name} histogram
      #{name}_bucket{status="200",le="2.5"} #{count}
      #{name}_bucket{status="200",le="+Inf"} #{count}
      #{name}_count{status="200"} #{count}
      #{name}_sum{status="200"} #{sum_s}
    END
    client.close
  end
end

run(lambda do |env|
  start = Process.clock_gettime(Process::CLOCK_MONOTONIC)
  sleep(env["QUERY_STRING"].to_f)
  lock.synchronize do
    count += 1
    sum_s += Process.clock_gettime(Process::CLOCK_MONOTONIC) - start
  end
  [200, { "Content-Length" => "0" }, []]
end)
