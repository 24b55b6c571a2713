const storageKey = 'conclave-token';
const withToken = /^(.*)#token=([\w.~+/=-]+)$/;

/** The token, if the browser blocks site data. It lasts until the page is reloaded. */
let unstored: string | undefined;

export function isTokenInUrl(): boolean {
  return withToken.test(location.hash);
}

/**
 * Moves the token from a URL that ends with `#token=...` into `localStorage`. A fragment never appears in a
 * proxy log. A cookie would be sent to every other port of the host.
 */
export function adoptToken(): void {
  const [, route = '', token] = withToken.exec(location.hash) ?? [];
  if (token === undefined) return;
  try {
    localStorage.setItem(storageKey, token);
  } catch {
    unstored = token;
  }
  history.replaceState(null, '', route || '#/');
}

/** Returns the headers that authenticate a request. */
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
