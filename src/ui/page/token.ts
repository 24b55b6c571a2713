const storageKey = 'conclave-token';
const withToken = /^(.*)#token=([\w.~+/=-]+)$/;

/** Where the browser blocks site data: until the page is loaded again. */
let unstored: string | undefined;

export function isTokenInAddress(): boolean {
  return withToken.test(location.hash);
}

/**
 * Takes the token out of an address that ends with `#token=...`. A fragment reaches no log of a proxy. It is kept in the browser's storage, and
 * not in a cookie, which would go to every other port of the host.
 */
export function takeToken(): void {
  const [, route = '', token] = withToken.exec(location.hash) ?? [];
  if (token === undefined) return;
  try {
    localStorage.setItem(storageKey, token);
  } catch {
    unstored = token;
  }
  history.replaceState(null, '', route || '#/');
}

/** Headers for each request. */
export function authorization(): Record<string, string> {
  const token = unstored ?? storedToken();
  return token === null ? {} : { authorization: `Bearer ${token}` };
}

function storedToken(): string | null {
  try {
    return localStorage.getItem(storageKey);
  } catch {
    return null;
  }
}
