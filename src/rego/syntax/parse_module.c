/* Parser entry points for modules, queries and terms. Parses the package clause
 * and imports, and applies the Rego v1 syntax checks. */
#include <assert.h>

#include "rego/syntax/annotations.h"
#include "rego/syntax/parser.h"
#include "rego/syntax/print.h"

void
module_add_rule(struct parser *p, struct ast_module *module, struct ast_rule *rule)
{
	size_t n = module->n_rules;

	rule->extent = (uint16_t)MIN(arena_bytes_from(p->arena, rule), (size_t)AST_EXTENT_MAX);
	/* The capacity doubles at each power of two. */
	if ((n & (n - 1)) == 0) {
		struct ast_rule **grown = arena_array(p->arena, n == 0 ? 1 : 2 * n, sizeof(*grown));

		if (n != 0)
			memcpy(grown, module->rules, n * sizeof(*grown));
		module->rules = grown;
	}
	rule->module = module;
	module->rules[module->n_rules++] = rule;
}

static void
module_add_import(struct parser *p, struct ast_module *module, const struct ast_import *import)
{
	size_t n = module->n_imports;
	struct ast_import *grown = arena_array(p->arena, n + 1, sizeof(*grown));

	if (n != 0)
		memcpy(grown, module->imports, n * sizeof(*grown));
	grown[n] = *import;
	module->imports = grown;
	module->n_imports = n + 1;
}

/* -- package -------------------------------------------------------------- */

static bool
package_path(struct parser *p, struct ast_module *module, struct ast_term *term)
{
	struct ast_term *path = term_new(p, TERM_REF, *term->loc);
	struct ast_list from = { &term, 1 };
	size_t i;

	if (term->kind == TERM_REF)
		from = term->list;
	if (from.items[0]->kind != TERM_VAR) {
		if (term->kind == TERM_REF)
			parser_error(p, from.items[0]->loc, "unexpected %s token: expecting var",
			    term_kind_name(from.items[0]));
		else
			parser_illegal_token(p);
		return false;
	}
	path->list.n = from.n + 1;
	path->list.items = arena_array(p->arena, path->list.n, sizeof(*path->list.items));
	path->list.items[0] = term_var(p, STR("data"), *from.items[0]->loc);
	path->list.items[1] = term_string(p, from.items[0]->var, *from.items[0]->loc);
	for (i = 1; i < from.n; i++) {
		const struct ast_term *part = from.items[i];

		if (part->kind != TERM_SCALAR || part->scalar.tag != VALUE_STRING) {
			parser_error(p, part->loc, "unexpected %s token: expecting string",
			    term_kind_name(part));
			return false;
		}
		path->list.items[i + 1] = from.items[i];
	}
	module->package = path;
	return true;
}

/* Checks the first token of a package or import path, which may be a keyword. */
static bool
path_begins(struct parser *p)
{
	if (parser_at_ref_keyword(p))
		p->tok.kind = TOKEN_IDENT;
	if (p->tok.kind == TOKEN_IDENT)
		return true;
	parser_illegal_token(p);
	return false;
}

static bool
parse_package(struct parser *p, struct ast_module *module)
{
	struct ast_loc loc = parser_loc(p);
	struct ast_term *term;

	parser_scan(p);
	if (!path_begins(p))
		return false;
	term = parse_term(p);
	if (term == NULL || !package_path(p, module, term))
		return false;
	if (p->tok.kind == TOKEN_SUB) {
		parser_illegal_token(p);
		return false;
	}
	if (loc.offset != module->package_loc.offset)
		parser_statement_error(p, &loc, "unexpected package");
	return true;
}

/* -- imports -------------------------------------------------------------- */

static const struct {
	const char *name;
	unsigned bits;
} future_keywords[] = {
	{ "and", LEX_AND },
	{ "contains", LEX_CONTAINS },
	{ "every", LEX_EVERY | LEX_IN }, /* `every` implies `in` */
	{ "if", LEX_IF },
	{ "in", LEX_IN },
	{ "not", LEX_NOT },
	{ "or", LEX_OR },
};

unsigned
future_keyword_bits(struct str name)
{
	for (size_t i = 0; i < ARRAY_LEN(future_keywords); i++)
		if (str_eq_c(name, future_keywords[i].name))
			return future_keywords[i].bits;
	return 0;
}

static struct str
ref_part(const struct ast_term *ref, size_t i)
{
	const struct ast_term *part;

	if (ref->kind != TERM_REF || i >= ref->list.n)
		return str_from("", 0);
	part = ref->list.items[i];
	if (part->kind == TERM_VAR)
		return part->var;
	if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING)
		return value_str(part->scalar);
	return str_from("", 0);
}

/* Returns the LEX_* bits of the keywords that may be imported. */
static unsigned
allowed_keywords(const struct parser *p)
{
	const struct features *features = p->features;

	if (features == NULL || p->version == REGO_V2)
		return LEX_ALL | LEX_AND | LEX_OR | LEX_NOT;
	return features->keywords |
	    (p->version == REGO_V1 || (features->list & FEATURE_V1) != 0 ? LEX_ALL : 0);
}

static void
enable_keywords(struct parser *p, struct ast_module *module, unsigned words)
{
	p->lexer.keywords |= words & ~(unsigned)LEX_NOT;
	if ((words & LEX_NOT) != 0)
		p->not_keyword = module->not_keyword = true;
}

static void
unexpected_keyword(struct parser *p, const struct ast_term *path, unsigned allowed)
{
	struct buf list = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(future_keywords); i++)
		if ((future_keywords[i].bits & ~allowed) == 0)
			buf_printf(&list, "%s%s", list.len > 0 ? " " : "", future_keywords[i].name);
	parser_error(p, path->loc, "unexpected keyword, must be one of [%s]", buf_cstr(&list));
	buf_fini(&list);
}

static void
import_future(struct parser *p, struct ast_module *module, const struct ast_import *import)
{
	const struct ast_term *path = import->path;
	struct str keyword = ref_part(path, 2);
	unsigned allowed = allowed_keywords(p);

	if (!str_eq_c(ref_part(path, 1), "keywords")) {
		parser_error(p, path->loc, "invalid import, must be `future.keywords`");
		return;
	}
	if (import->alias.len != 0) {
		parser_error(p, &import->alias_loc, "`future` imports cannot be aliased");
		return;
	}
	if (path->list.n != 3) /* a path of any other length enables all */
		enable_keywords(p, module, allowed);
	else if ((future_keyword_bits(keyword) & ~allowed) != 0 ||
	    future_keyword_bits(keyword) == 0)
		unexpected_keyword(p, path, allowed);
	else
		enable_keywords(p, module, future_keyword_bits(keyword));
}

static void
import_rego(struct parser *p, struct ast_module *module, const struct ast_import *import)
{
	bool v2 = str_eq_c(ref_part(import->path, 1), "v2");
	struct buf path = { 0 };

	if (import->path->list.n != 2 || (!v2 && !str_eq_c(ref_part(import->path, 1), "v1"))) {
		print_term(import->path, &path);
		parser_error(p, import->path->loc,
		    "invalid import `" STR_FMT "`, must be one of: `rego.v1`, `rego.v2`",
		    STR_ARG(buf_str(&path)));
		buf_fini(&path);
		return;
	}
	if (!parser_has_feature(p, v2 ? FEATURE_V2_IMPORT : FEATURE_V1_IMPORT) &&
	    !parser_has_feature(p, FEATURE_V2) && (v2 || !parser_has_feature(p, FEATURE_V1))) {
		parser_error(p, import->path->loc,
		    "invalid import, `rego.%s` is not supported by current capabilities",
		    v2 ? "v2" : "v1");
		return;
	}
	if (import->alias.len != 0) {
		parser_error(p, &import->alias_loc, "`rego` imports cannot be aliased");
		return;
	}
	p->lexer.keywords |= LEX_ALL;
	if (v2) { /* v1 and all future keywords */
		p->lexer.keywords |= LEX_AND | LEX_OR;
		p->not_keyword = module->not_keyword = true;
	}
	module->version = MAX(module->version, v2 ? REGO_V2 : REGO_V1);
}

/* Rescans the token after an import, which was scanned before the imported
 * keywords were enabled. */
static void
reclassify(struct parser *p)
{
	struct lexer lexer = p->lexer;
	struct lex_token again;

	if (p->tok.kind != TOKEN_IDENT)
		return;
	lexer.at = p->tok.offset;
	lexer_next(&lexer, &again, NULL, NULL);
	p->tok.kind = again.kind;
}

static void
error_expected_path(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	parser_error(p, &loc, "expected path");
}

static bool
check_import_path(struct parser *p, struct ast_import *import)
{
	struct ast_term *path = import->path;
	struct buf text = { 0 };
	struct str root;
	size_t i;

	if (path->kind == TERM_VAR) {
		struct ast_term *var = path;

		path = term_new(p, TERM_REF, *var->loc);
		path->list.items = arena_memdup(p->arena, &var, sizeof(var));
		path->list.n = 1;
		import->path = path;
	}
	if (path->kind != TERM_REF) {
		error_expected_path(p);
		return false;
	}
	for (i = 1; i < path->list.n; i++) {
		const struct ast_term *part = path->list.items[i];

		if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING)
			continue;
		parser_error(p, part->loc, "unexpected %s token: expecting string",
		    term_kind_name(part));
		return false;
	}
	root = ref_part(path, 0);
	if (str_eq_c(root, "data") || str_eq_c(root, "input") || str_eq_c(root, "future") ||
	    str_eq_c(root, "rego"))
		return true;
	print_term(path->list.items[0], &text);
	parser_error(p, path->loc,
	    "unexpected import path, must begin with one of: {data, future, input, rego}, "
	    "got: " STR_FMT " (hint: if this is unexpected, try updating OPA)",
	    STR_ARG(buf_str(&text)));
	buf_fini(&text);
	return false;
}

static bool
parse_alias(struct parser *p, struct ast_import *import)
{
	struct ast_term *alias;

	if (p->tok.kind != TOKEN_AS)
		return true;
	parser_scan(p);
	if (p->tok.kind != TOKEN_IDENT) {
		parser_illegal(p, "expected var");
		return false;
	}
	alias = parse_term(p);
	if (alias != NULL && alias->kind == TERM_VAR) {
		import->alias = alias->var;
		import->alias_loc = *alias->loc;
		return true;
	}
	if (alias != NULL && alias->kind == TERM_REF && alias->list.n == 1 &&
	    term_is_root(alias->list.items[0]))
		parser_error(p, alias->loc,
		    "unexpected import alias, must not be a reserved name, got: " STR_FMT,
		    STR_ARG(alias->list.items[0]->var));
	else
		parser_illegal(p, "expected var");
	return false;
}

/* Reports an error if an import without an alias ends in a keyword. The import
 * is still recorded. */
static void
check_import_name(struct parser *p, const struct ast_import *import)
{
	size_t last = import->path->list.n - 1;
	struct str name = ref_part(import->path, last);
	enum token word = lexer_keyword(name, parser_keywords(p->version));

	if (import->alias.len != 0 || word == TOKEN_IDENT ||
	    (last > 0 && str_eq_c(ref_part(import->path, 0), "future")))
		return;
	parser_error(p, import->path->list.items[last]->loc,
	    "unexpected import path, must not end with a keyword, got: " STR_FMT
	    " (hint: import a different path or use an alias)",
	    STR_ARG(name));
}

static bool
parse_import(struct parser *p, struct ast_module *module)
{
	struct ast_import import = { .loc = parser_loc(p) };
	const struct features *features = p->features;
	unsigned keywords = p->lexer.keywords;
	struct str root;

	parser_scan(p);
	if (!path_begins(p))
		return false;
	/* Keywords are always allowed in an import path, as in `import
	 * future.keywords.if`. */
	p->lexer.keywords = 0;
	p->features = NULL;
	import.path = parse_term(p);
	p->features = features;
	p->lexer.keywords = keywords;
	if (import.path == NULL) {
		error_expected_path(p);
		return false;
	}
	if (!check_import_path(p, &import) || !parse_alias(p, &import))
		return false;
	check_import_name(p, &import);
	if (p->tok.kind == TOKEN_SUB) {
		parser_illegal_token(p);
		return false;
	}
	root = ref_part(import.path, 0);
	if (str_eq_c(root, "future"))
		import_future(p, module, &import);
	else if (str_eq_c(root, "rego"))
		import_rego(p, module, &import);
	if (str_eq_c(root, "future") || str_eq_c(root, "rego"))
		reclassify(p);
	module_add_import(p, module, &import);
	return true;
}

/* -- statements ----------------------------------------------------------- */

/* Returns true if the current token is the keyword `token` and starts a
 * statement, not a ref such as `package.x`. */
static bool
at_statement_keyword(struct parser *p, enum token token)
{
	struct parser_mark mark;
	bool matches;

	if (p->tok.kind != token)
		return false;
	mark = parser_mark(p);
	parser_scan(p);
	matches = p->tok.space_before || (p->tok.kind != TOKEN_DOT && p->tok.kind != TOKEN_LBRACK);
	parser_backtrack(p, &mark);
	return matches;
}

/* Adds an import hint to a statement error if `name` is `if` or `contains`. A
 * v0 rule that uses these without an import parses as separate statements, such
 * as `p` and `if { ... }`. */
static bool
hint_keyword(struct parser *p, size_t fault, struct str name)
{
	static const char *const words[][2] = { { "if", "p if { ... }" },
		{ "contains", "p contains x" } };
	struct rego_error *error = &p->statement_errors.list.items[fault];

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (!str_eq_c(name, words[i][0]))
			continue;
		error->text = arena_printf(p->arena,
		    "%s (hint: `import future.keywords.%s` for `%s` rules)", error->text,
		    words[i][0], words[i][1]);
		return true;
	}
	return false;
}

/* Adds keyword hints for the statement called `name` at `row`: to an earlier
 * statement's error on that row, and, if `faulty` is set, to the statement's
 * own error. */
static void
hint_statement(struct parser *p, struct str name, unsigned row, bool faulty)
{
	size_t n = p->statement_errors.list.n;

	if (p->version != REGO_V0 || p->also_v1)
		return;
	if (p->statement_error_row == row)
		(void)hint_keyword(p, n - 1 - faulty, name);
	p->statement_error_row = faulty && !hint_keyword(p, n - 1, name) ? row : 0;
}

static bool
parse_body_statement(struct parser *p, struct ast_module *module)
{
	size_t n_faults = p->statement_errors.list.n;
	struct str name = str_from("", 0);
	struct ast_body body;
	unsigned row = p->tok.row;

	if (!parse_exprs(p, true, TOKEN_EOF, &body))
		return false;
	if (body.n == 1 && body.exprs[0]->kind == EXPR_TERM &&
	    body.exprs[0]->term->kind == TERM_VAR)
		name = body.exprs[0]->term->var;
	rule_from_body(p, module, &body);
	hint_statement(p, name, row, p->statement_errors.list.n > n_faults);
	return true;
}

/* Parses one statement. Returns false if parsing cannot continue. Parsing
 * continues after an invalid import or a head without a value. Text that is not
 * a rule is reparsed as a body only if there is no error so far. */
static bool
parse_statement(struct parser *p, struct ast_module *module)
{
	struct parser_mark mark = parser_mark(p);
	size_t n_rules = module->n_rules;

	if (keyword_names_rule(p, false))
		return false;
	if (at_statement_keyword(p, TOKEN_PACKAGE))
		return parse_package(p, module);
	if (at_statement_keyword(p, TOKEN_IMPORT))
		return parse_import(p, module);
	if (parse_rules(p, module)) {
		hint_statement(p, module->rules[n_rules]->head.name, mark.tok.row, false);
		return true;
	}
	if (p->errors.list.n > 0)
		return false;
	parser_backtrack(p, &mark);
	return parse_body_statement(p, module);
}

/* Parses the statement found in place of the package clause and reports only
 * "package expected". */
static bool
skip_statement(struct parser *p, struct ast_module *module)
{
	struct ast_loc loc = parser_loc(p);
	bool more = parse_statement(p, module);

	module->n_rules = 0;
	p->statement_errors.list.n = 0;
	parser_statement_error(p, &loc, "package expected");
	return more;
}

static void
copy_errors(const struct rego_errors *from, struct rego_errors *to)
{
	for (size_t i = 0; i < from->list.n; i++) {
		const struct rego_error *error = &from->list.items[i];

		rego_error_add(to, error->code, &error->loc, "%s", error->text);
		if (error->hint != NULL)
			rego_error_hint(to, error->hint);
		if (error->line.p != NULL)
			rego_error_set_source_line(to, error->line, error->line_offset);
	}
}

static enum err
finish(struct parser *p, struct rego_errors *errors)
{
	vec_fini(&p->comments);
	if (p->errors.list.n == 0 && p->statement_errors.list.n == 0)
		return OK;
	copy_errors(p->errors.list.n != 0 ? &p->errors : &p->statement_errors, errors);
	return ERR_SYNTAX;
}

/* -- Rego v1 checks -- */

static void
check_v1_rule(struct parser *p, const struct ast_rule *rule)
{
	const char *kind = rule->head.args.n > 0 ? "function" : "rule";
	struct str name = rule->head.name;

	if (lexer_keyword(name, LEX_ALL) != TOKEN_IDENT)
		parser_statement_error(p, &rule->loc,
		    STR_FMT " keyword cannot be used for rule name", STR_ARG(name));
	/* OPA allows a function without value and body: f(x) is true for every x. */
	if (rule->generated_body && rule->head.generated_value && !rule->is_default &&
	    !rule->head.has_args)
		parser_statement_error(p, &rule->loc,
		    "rule must have value assignment and/or body declaration");
	if (!rule->generated_body && !rule->has_if && !rule->is_default)
		parser_statement_error(p, &rule->loc, "`if` keyword is required before %s body",
		    kind);
	if (rule->head.contains && !rule->head.has_contains_keyword)
		parser_statement_error(p, &rule->loc,
		    "`contains` keyword is required for partial set rules");
}

static void
check_v1(struct parser *p, const struct ast_module *module)
{
	size_t i;

	for (i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			check_v1_rule(p, rule);
	}
}

static enum err
check_size(struct str text, const char *file, struct rego_errors *errors)
{
	struct ast_loc loc = { .file = file, .row = 1, .col = 1 };

	if (text.len <= PARSE_SOURCE_MAX)
		return OK;
	rego_error_add(errors, REGO_PARSE, &loc, "source text exceeds the limit of %d bytes",
	    PARSE_SOURCE_MAX);
	return ERR_SYNTAX;
}

/* Checks that the enabled features support the requested Rego version. */
[[nodiscard]] static enum err
check_features(const struct parser_options *options, struct rego_errors *errors)
{
	static const char *const names[] = { "v0", "v1", "v2" };
	enum rego_version version = options->version;

	if (options->features == NULL)
		return OK;
	if (version != REGO_V0 &&
	    !features_have(options->features, version == REGO_V1 ? FEATURE_V1 : FEATURE_V2, false))
		rego_error_add(errors, REGO_PARSE, NULL,
		    "illegal capabilities: rego_%s feature required for parsing %s Rego",
		    names[version], names[version]);
	else if (options->features->unknown_keyword != NULL)
		rego_error_add(errors, REGO_PARSE, NULL,
		    "illegal capabilities: unknown keyword: %s",
		    options->features->unknown_keyword);
	else
		return OK;
	return ERR_SYNTAX;
}

enum err
parse_source(struct arena *arena, const char *file, struct str text,
    const struct parser_options *options, struct ast_module **ret, struct rego_errors *errors)
{
	struct ast_module *module = arena_zalloc(arena, sizeof(*module));
	struct ast_loc start = { .file = file };
	struct parser_depths depths;
	struct parser p;
	bool more = true;
	enum err e = check_size(text, file, errors);

	if (e == OK)
		e = check_features(options, errors);
	if (e != OK)
		return e;
	parser_init(&p, &depths, arena, file, text, options->version);
	p.features = options->features;
	p.also_v1 = options->also_v1;
	p.scratch_arena = arena_new();
	module->file = file;
	module->version = options->version;
	module->not_keyword = options->version == REGO_V2;
	if (p.tok.kind == TOKEN_EOF)
		parser_statement_error(&p, &start, "empty module");
	else if (at_statement_keyword(&p, TOKEN_PACKAGE))
		module->package_loc = parser_loc(&p);
	else
		more = skip_statement(&p, module);
	while (more && !p.exhausted && p.tok.kind != TOKEN_EOF)
		more = parse_statement(&p, module);
	arena_free(p.scratch_arena);
	if (module->version != REGO_V0 || p.also_v1)
		check_v1(&p, module);
	module->comments = arena_memdup(arena, p.comments.items,
	    p.comments.n * sizeof(*module->comments));
	module->n_comments = p.comments.n;
	module->annotated = options->annotated;
	if (options->annotated)
		annotations_parse(arena, text, module->comments, module->n_comments,
		    &module->annotations, &p.errors);
	e = finish(&p, errors);
	if (e == OK && !annotations_attach(arena, module, errors))
		e = ERR_SYNTAX;
	if (e == OK)
		*ret = module;
	return e;
}

enum err
parse_module(struct arena *arena, const char *file, struct str text, enum rego_version version,
    struct ast_module **ret, struct rego_errors *errors)
{
	const struct parser_options options = { .version = version };

	return parse_source(arena, file, text, &options, ret, errors);
}

enum err
parse_annotated(struct arena *arena, const char *file, struct str text, enum rego_version version,
    struct ast_module **ret, struct rego_errors *errors)
{
	const struct parser_options options = { .version = version, .annotated = true };

	return parse_source(arena, file, text, &options, ret, errors);
}

enum err
parse_query(struct arena *arena, const char *file, struct str text, enum rego_version version,
    bool not_keyword, struct ast_body *ret, struct rego_errors *errors)
{
	const struct parser_options options = { .version = version, .not_keyword = not_keyword };

	return parse_query_with_options(arena, file, text, &options, ret, errors);
}

/* Parses a query as a series of statements, so spaces may separate expressions:
 * `1 2` has two. */
static bool
parse_query_text(struct parser *p, bool one_statement, struct ast_body *ret)
{
	VEC(struct ast_expr *) exprs = { 0 };

	if (one_statement)
		return parse_exprs(p, false, TOKEN_EOF, ret);
	while (p->tok.kind != TOKEN_EOF) {
		struct ast_body part;

		if (!parse_exprs(p, true, TOKEN_EOF, &part) || p->errors.list.n > 0)
			return false;
		for (size_t i = 0; i < part.n; i++) {
			part.exprs[i]->index = (unsigned)exprs.n;
			avec_push(p->arena, &exprs, part.exprs[i]);
		}
	}
	*ret = (struct ast_body){ .exprs = exprs.items, .n = exprs.n };
	return true;
}

enum err
parse_query_with_options(struct arena *arena, const char *file, struct str text,
    const struct parser_options *options, struct ast_body *ret, struct rego_errors *errors)
{
	struct ast_body body = { 0 };
	struct parser_depths depths;
	struct parser p;
	enum err e = check_size(text, file, errors);

	if (e == OK)
		e = check_features(options, errors);
	if (e != OK)
		return e;
	parser_init(&p, &depths, arena, file, text, options->version);
	p.features = options->features;
	p.not_keyword = options->not_keyword || options->version == REGO_V2;
	if (!parse_query_text(&p, options->one_statement, &body) && p.errors.list.n == 0)
		parser_illegal_token(&p);
	e = finish(&p, errors);
	if (e == OK)
		*ret = body;
	return e;
}

enum err
parse_term_text(struct arena *arena, struct str text, struct ast_term **ret,
    struct rego_errors *errors)
{
	struct ast_term *term;
	struct parser_depths depths;
	struct parser p;
	enum err e = check_size(text, NULL, errors);

	if (e != OK)
		return e;
	parser_init(&p, &depths, arena, NULL, text, REGO_V1);
	term = parse_infix(&p);
	if ((term == NULL || p.tok.kind != TOKEN_EOF) && p.errors.list.n == 0)
		parser_illegal_token(&p);
	e = finish(&p, errors);
	if (e == OK)
		*ret = term;
	return e;
}

/* -- values --------------------------------------------------------------- */

static enum err
list_to_value(struct arena *arena, const struct ast_term *term, struct value *ret)
{
	struct value *items = arena_array(arena, term->list.n, sizeof(*items));
	size_t i;
	enum err e;

	for (i = 0; i < term->list.n; i++) {
		e = term_to_value(arena, term->list.items[i], &items[i]);
		if (e != OK)
			return e;
	}
	*ret = term->kind == TERM_SET ? value_set_from(items, term->list.n) :
					value_array(items, term->list.n);
	return OK;
}

static enum err
object_to_value(struct arena *arena, const struct ast_term *term, struct value *ret)
{
	size_t i, n = term->object.n;
	struct value_pair *pairs = arena_array(arena, n, sizeof(*pairs));
	enum err e;

	for (i = 0; i < n; i++) {
		e = term_to_value(arena, term->object.pairs[i].key, &pairs[i].key);
		if (e == OK)
			e = term_to_value(arena, term->object.pairs[i].val, &pairs[i].val);
		if (e != OK)
			return e;
	}
	*ret = value_object_from(pairs, n);
	return OK;
}

enum err
term_to_value(struct arena *arena, const struct ast_term *term, struct value *ret)
{
	switch (term->kind) {
	case TERM_SCALAR:
		*ret = term->scalar;
		return OK;
	case TERM_ARRAY:
	case TERM_SET:
		return list_to_value(arena, term, ret);
	case TERM_OBJECT:
		return object_to_value(arena, term, ret);
	default:
		return ERR_SYNTAX;
	}
}
