/* Locale-independent ASCII character classification. */
#pragma once

/* Returns true for '0' to '9'. */
static inline bool
ascii_is_digit(int c)
{
	return c >= '0' && c <= '9';
}

/* Returns true for a space or one of \t \n \v \f \r. */
static inline bool
ascii_is_space(int c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Returns the value of a hexadecimal digit, or -1 for any other byte. */
static inline int
ascii_hex(int c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}
