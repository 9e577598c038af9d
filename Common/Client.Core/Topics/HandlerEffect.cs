using System.Collections;
using System.Runtime.ExceptionServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A step of a handler's effects, in serialized form.</summary>
/// <remarks>
/// It is serialized when it is added, because the handler may reuse its object or dispose what a query needs. It is
/// serialized again when the handler returns, because the handler may also complete the object after adding it.
/// </remarks>
internal sealed class HandlerEffect
{
    private readonly TransactionStep _step;
    private readonly IStateSerializer _serializer;
    private readonly bool _isRepeatable;
    private Serialized _value;

    public HandlerEffect(TransactionStep step, IStateSerializer serializer)
    {
        _step = step;
        _serializer = serializer;
        Use(Serialize());
        // An object may contain a sequence that can be read only once, which a second pass reveals.
        _isRepeatable = MayChange(step.Value) && Serialize().IsSameAs(_value);
    }

    /// <summary>The step if it concerns a key.</summary>
    public KeyEdit? Edit { get; private set; }

    /// <summary>The step if it concerns a topic.</summary>
    public TopicStep? Publish { get; private set; }

    /// <summary>Why the step is invalid. It is kept from the handler, which might catch it and return.</summary>
    public ExceptionDispatchInfo? Error { get; private set; }

    /// <summary>Gives effects the present values of their objects, unless an object was reused with other values.
    /// </summary>
    public static void Refresh(IEnumerable<HandlerEffect> effects)
    {
        foreach (IGrouping<object?, HandlerEffect> uses in effects.Where(effect => effect._isRepeatable)
            .GroupBy(effect => effect._step.Value, ReferenceEqualityComparer.Instance))
        {
            Serialized first = uses.First()._value;
            if (!uses.All(effect => effect._value.IsSameAs(first)))
                continue;
            foreach (HandlerEffect effect in uses)
                effect.Refresh();
        }
    }

    // Strings and numbers are immutable, a view's buffer is there to be reused, and a lazy query must run only once.
    private static bool MayChange(object? value) => value is not (
        null or IConvertible or ReadOnlyMemory<byte> or Memory<byte> or ArraySegment<byte>
        or IQueryable or IEnumerator);

    private void Refresh()
    {
        Serialized present = Serialize();
        if (!present.IsSameAs(_value) && present.Error is not ObjectDisposedException)
            Use(present);
    }

    private Serialized Serialize()
    {
        try
        {
            // A copy, because the bytes of an array are the array itself.
            return new Serialized(_step.Encode?.Invoke(_serializer).ToArray(), null);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return new Serialized(null, error);
        }
    }

    private void Use(Serialized value)
    {
        _value = value;
        Error = value.Error is null ? null : ExceptionDispatchInfo.Capture(value.Error);
        if (Error is not null)
            return;
        try
        {
            if (_step.IsForTopic)
                Publish = _step.ToStep(value.Bytes);
            else
                Edit = _step.ToEdit(value.Bytes);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            Error = ExceptionDispatchInfo.Capture(error);
        }
    }

    private readonly record struct Serialized(byte[]? Bytes, Exception? Error)
    {
        public bool IsSameAs(Serialized other) =>
            (Error is null) == (other.Error is null) && Bytes.AsSpan().SequenceEqual(other.Bytes);
    }
}
