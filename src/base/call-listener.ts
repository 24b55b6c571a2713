/**
 * Calls one of several listeners. An exception is reported as an unhandled rejection, so that it neither
 * skips the remaining listeners nor interrupts the code that notifies them.
 */
export function callListener(listener: () => void): void {
  try {
    listener();
  } catch (error) {
    void Promise.reject(error);
  }
}
