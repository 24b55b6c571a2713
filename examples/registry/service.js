// The data that an instance registers. It is validated on both write and read.
import { z } from 'zod';

export const instance = z.object({ host: z.string(), port: z.int(), zone: z.string() });
