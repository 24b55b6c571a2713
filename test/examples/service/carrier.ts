import { type Call, OutsideService } from '../../recipes/outside-service.js';

/** Starts a carrier that delivers every parcel immediately. */
export function startCarrier(): Promise<OutsideService> {
  const delivered: string[] = [];
  return OutsideService.start((call) => {
    const id = idOf(call);
    if (call.path === 'deliveries')
      return { orders: delivered.slice(Number(id)), next: `${delivered.length}` };
    if (call.path === 'parcels') delivered.push(id);
    return { parcel: `parcel-${id}` };
  });
}

export function idOf({ body }: Call): string {
  return (JSON.parse(body) as { readonly id: string }).id;
}
