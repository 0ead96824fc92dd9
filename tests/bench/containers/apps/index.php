<?php
// The application of the PHP-FPM service. It exports no metrics.
header("Content-Length: 0");
usleep(1000 * $_GET["ms"] * getenv("SLOWDOWN"));
