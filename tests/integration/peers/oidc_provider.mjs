// Runs oidc-provider over HTTPS with one public client, which must use PKCE.
// Its sign-in form accepts any password. The user "brief" gets short-lived tokens.
//
// Usage: node oidc_provider.mjs PACKAGES PORT REDIRECT_URI CERTIFICATE KEY BRIEF_SECONDS
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';

const [packages, port, redirect, certificate, key, briefSeconds] = process.argv.slice(2);
const { default: Provider } = await import(`${packages}/node_modules/oidc-provider/lib/index.js`);
const provider = new Provider(`https://localhost:${port}`, {
	clients: [{
		client_id: 'regent', redirect_uris: [redirect], token_endpoint_auth_method: 'none',
		id_token_signed_response_alg: 'ES256',
	}],
	jwks: { keys: [generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'jwk' })] },
	claims: { email: ['email', 'email_verified'], profile: ['groups'] },
	conformIdTokenClaims: false,
	pkce: { required: () => true },
	clientBasedCORS: (ctx, origin) => origin === new URL(redirect).origin,
	ttl: { IdToken: (ctx, token) => token.available.sub === 'brief' ? +briefSeconds : 3600 },
	findAccount: (ctx, sub) => ({
		accountId: sub,
		claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: ['sre'] }),
	}),
});
// The built-in pages would load a font from the internet.
provider.use((ctx, next) => {
	ctx.set('Content-Security-Policy', "style-src 'unsafe-inline'");
	return next();
});
createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, provider.callback())
	.listen(+port, '127.0.0.1', () => console.log('listening'));
