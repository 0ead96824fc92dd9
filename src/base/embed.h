/* Keeps ccache from returning a stale object for a source file that uses #embed. Every such file
 * includes this header.
 *
 * In its direct mode, ccache 4.7 hashes the included files but not the embedded ones. It gives up
 * that mode for a source whose headers mention __TIME__, even in a comment such as this one. */
#pragma once
