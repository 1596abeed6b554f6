// An OpenID provider on loopback, for the console's tests. It prints its URL, and then one line for
// each event. It ends with its standard input.
//
//   node provider.mjs REDIRECT_URI SECRET    an empty SECRET makes the client public
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

const [redirect, secret] = process.argv.slice(2);
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const issuer = `http://127.0.0.1:${server.address().port}`;
const resource = 'urn:warren';
const scope = 'warren.tag:administrator warren.read:*/*';
const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });

const provider = new Provider(issuer, {
  clients: [
    {
      client_id: 'console',
      ...(secret ? { client_secret: secret } : { token_endpoint_auth_method: 'none' }),
      redirect_uris: [redirect],
      grant_types: ['authorization_code', 'refresh_token'],
    },
  ],
  jwks: { keys: [key] },
  ttl: { AccessToken: (_, token) => (token.accountId === 'patient' ? 3600 : 6) },
  pkce: { required: () => true },
  issueRefreshToken: () => true,
  rotateRefreshToken: true, // a token that is used twice revokes its grant
  extraTokenClaims: () => ({ padding: 'x'.repeat(6000) }), // more than a cookie holds
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
  features: {
    devInteractions: { enabled: false },
    revocation: { enabled: true },
    resourceIndicators: {
      defaultResource: () => resource,
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({ scope, audience: 'warren', accessTokenFormat: 'jwt' }),
    },
  },
});
provider.on('grant.success', (ctx) => {
  console.log('event', ctx.oidc.params.grant_type);
  console.log('secret', ctx.body.refresh_token);
  console.log('secret', ctx.body.access_token.split('.')[2]);
});
provider.on('grant.error', (_, error) => console.log('event error', error.error_detail));
provider.on('grant.revoked', () => console.log('event revoked'));

// interact serves the login page. A name with a space is refused, and becomes the error's text.
async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === 'GET') {
    response.setHeader('Content-Type', 'text/html');
    response.end(`<link rel="icon" href="data:,"><form method="post">
      <label>Account<input name="name"></label><button>Continue</button></form>`);
    return;
  }
  const accountId = new URLSearchParams(await text(request)).get('name');
  let result = { error: 'access_denied', error_description: accountId };
  if (!accountId.includes(' ')) {
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope('openid');
    grant.addResourceScope(resource, scope);
    result = { login: { accountId }, consent: { grantId: await grant.save() } };
  }
  await provider.interactionFinished(request, response, result);
}

// POST /mode/hang stops answering, /mode/refuse refuses all grants, and /mode/up ends either.
let mode = 'up';
const serve = provider.callback();
server.on('request', (request, response) => {
  if (request.url.startsWith('/mode/')) {
    mode = request.url.slice('/mode/'.length);
    response.end();
  } else if (mode === 'refuse' && request.url === '/token') {
    response.writeHead(400, { 'Content-Type': 'application/json' }).end('{"error":"invalid_grant"}');
  } else if (mode !== 'hang') {
    (request.url.startsWith('/interaction/') ? interact : serve)(request, response);
  }
});
process.stdin.on('end', () => process.exit()).resume();
console.log('issuer', issuer);
