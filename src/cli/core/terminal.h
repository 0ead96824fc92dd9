/* ncurses, in the place of its own header, for the one command that draws: it is loaded
 * only then. See base/library.h. */
#pragma once

#include "base/library.h"

#include <curses.h>

static struct library libcurses = { .file = "libncursesw.so.6" };

#define COLS LIBRARY_LATE(libcurses, COLS)
#define LINES LIBRARY_LATE(libcurses, LINES)
#define cbreak LIBRARY_LATE(libcurses, cbreak)
#define curs_set LIBRARY_LATE(libcurses, curs_set)
#define has_colors LIBRARY_LATE(libcurses, has_colors)
#define init_pair LIBRARY_LATE(libcurses, init_pair)
#define keypad LIBRARY_LATE(libcurses, keypad)
#define newterm LIBRARY_LATE(libcurses, newterm)
#define nodelay LIBRARY_LATE(libcurses, nodelay)
#define noecho LIBRARY_LATE(libcurses, noecho)
#define set_escdelay LIBRARY_LATE(libcurses, set_escdelay)
#define start_color LIBRARY_LATE(libcurses, start_color)
#define stdscr LIBRARY_LATE(libcurses, stdscr)
#define tigetstr LIBRARY_LATE(libcurses, tigetstr)
#define use_default_colors LIBRARY_LATE(libcurses, use_default_colors)
#define waddnstr LIBRARY_LATE(libcurses, waddnstr)
#define wchgat LIBRARY_LATE(libcurses, wchgat)
#define wclrtoeol LIBRARY_LATE(libcurses, wclrtoeol)
#define werase LIBRARY_LATE(libcurses, werase)
#define wgetch LIBRARY_LATE(libcurses, wgetch)
#define wmove LIBRARY_LATE(libcurses, wmove)
#define wrefresh LIBRARY_LATE(libcurses, wrefresh)
