/** Names the field of a sample that depends on the stored format. Only the readers of the queue can use it. */
export const stored: unique symbol = Symbol('stored');
