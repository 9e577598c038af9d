using System.Buffers.Text;
using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>
/// One step of an EDIT, read in place: what it does to its key, and under which conditions. Key and values are parts of
/// the bytes that were given.
/// </summary>
internal ref struct KvEditView
{
    /// <summary>Most steps of one command.</summary>
    public const int StepsMax = 128;

    /// <summary>Most keys that one command removes because they have expired: a number has a bit for each.</summary>
    public const int ExpiriesMax = 64;

    /// <summary>What is wrong with an edit that is not sound.</summary>
    public const string Unsound = "an edit must be up to 128 PUT, DELETE and CHECK steps, each with a key, or a single "
        + "step of another kind; the initial value of ADD and SUBTRACT must be a number";

    // Stays below what a DateTimeOffset can say.
    private const ulong TimeMsMax = 253_402_300_799_000;

    /// <summary>What it does.</summary>
    public KvEdit Edit { get; private set; }

    /// <summary>The key; never empty.</summary>
    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>The value, or a part of one.</summary>
    public ReadOnlySpan<byte> Value { get; private set; }

    /// <summary>Whether the key must exist.</summary>
    public KvPresence Presence { get; private set; }

    /// <summary>The value that must stand there, where <see cref="ExpectsValue"/>.</summary>
    public ReadOnlySpan<byte> Expected { get; private set; }

    /// <summary>Whether a certain value must stand there.</summary>
    public bool ExpectsValue { get; private set; }

    /// <summary>The version that the value must have; null: any.</summary>
    public ulong? Version { get; private set; }

    /// <summary>What a client stores beside the value.</summary>
    public uint Flags { get; private set; }

    /// <summary>What is added or subtracted.</summary>
    public ulong Delta { get; private set; }

    /// <summary>Whether it takes effect only if its key is in a certain state.</summary>
    public readonly bool HasCondition => Presence != default || Version is not null || ExpectsValue;

    private long LifetimeMs { get; set; }

    private ulong ExpiresMs { get; set; }

    /// <summary>When the value expires, as Unix time in milliseconds; 0: never.</summary>
    /// <param name="timeMicros">Time of the command's record.</param>
    public readonly long ExpiryAt(long timeMicros)
    {
        if (LifetimeMs == 0)
            return (long)Math.Min(ExpiresMs, TimeMsMax);
        return Math.Clamp((timeMicros / 1_000) + Math.Clamp(LifetimeMs, -(long)TimeMsMax, (long)TimeMsMax), 1,
            (long)TimeMsMax);
    }

    /// <summary>This step as a command of its own, without its conditions.</summary>
    public readonly KvCommand ToCommand() => new()
    {
        Operation = KvCommand.Types.Operation.Edit,
        Edit = Edit,
        Key = ByteString.CopyFrom(Key),
        Value = ByteString.CopyFrom(Value),
        Flags = Flags,
        Delta = (long)Delta,
        LifetimeMs = LifetimeMs,
        ExpiresMs = ExpiresMs,
    };

    /// <summary>Whether a field makes the effect of an EDIT depend on the state, or more than to put a value.</summary>
    public static bool IsCondition(int field) => field is KvCommand.EditFieldNumber or KvCommand.PresenceFieldNumber
        or KvCommand.VersionFieldNumber or KvCommand.AlsoFieldNumber;

    /// <summary>Whether all steps are known, and may stand together.</summary>
    /// <param name="command">A serialized <see cref="KvCommand"/>.</param>
    public static bool IsSound(ReadOnlySpan<byte> command)
    {
        int steps = 0;
        int expiries = 0;
        int single = 0;
        var reader = new KvEditReader(command);
        while (reader.Read())
        {
            KvEditView step = reader.Step;
            if (step.Key.IsEmpty || (uint)step.Edit > (uint)KvEdit.Expire || (uint)step.Presence > 2)
                return false;
            if (step.Edit is KvEdit.Add or KvEdit.Subtract && !step.Value.IsEmpty && !TryParse(step.Value, out _))
                return false;
            steps++;
            if (step.Edit == KvEdit.Expire)
                expiries++;
            else if (step.Edit is not (KvEdit.Put or KvEdit.Delete or KvEdit.Check))
                single++;
        }
        if (reader.IsMalformed || steps > StepsMax || (steps > 1 && single > 0))
            return false;
        return expiries == 0 || (expiries == steps && steps <= ExpiriesMax);
    }

    /// <summary>
    /// Whether a field of a command fits an edit of only PUT, DELETE and CHECK steps. If all do, and the edit has a key
    /// and not too many steps, it is sound. That spares the usual edit the walks of <see cref="IsSound"/>.
    /// </summary>
    public static bool IsUsual(in WireReader field)
    {
        if (field.Field != KvCommand.AlsoFieldNumber)
            return IsUsualInStep(field);
        bool hasKey = false;
        var step = new WireReader(field.Bytes);
        while (step.Read())
        {
            if (step.Field == KvCommand.KeyFieldNumber)
                hasKey = !step.Bytes.IsEmpty;
            else if (!IsUsualInStep(step))
                return false;
        }
        return hasKey && !step.IsMalformed;
    }

    /// <summary>Reads an unsigned number in decimal; false for anything else.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out ulong number) =>
        Utf8Parser.TryParse(text, out number, out int length) && length == text.Length && text[0] != (byte)'+';

    /// <summary>Reads one step; false for what is no message.</summary>
    internal static bool TryRead(ReadOnlySpan<byte> bytes, out KvEditView view)
    {
        var reader = new WireReader(bytes);
        view = default;
        while (reader.Read())
        {
            switch (reader.Field, reader.WireType)
            {
                case (KvCommand.KeyFieldNumber, 2):
                    view.Key = reader.Bytes;
                    break;
                case (KvCommand.ValueFieldNumber, 2):
                    view.Value = reader.Bytes;
                    break;
                case (KvCommand.ExpectedFieldNumber, 2):
                    view.Expected = reader.Bytes;
                    view.ExpectsValue = true;
                    break;
                case (KvCommand.DeltaFieldNumber, 0):
                    view.Delta = ZigZag(reader.Number);
                    break;
                case (KvCommand.EditFieldNumber, 0):
                    view.Edit = (KvEdit)(int)(uint)reader.Number;
                    break;
                case (KvCommand.PresenceFieldNumber, 0):
                    view.Presence = (KvPresence)(int)(uint)reader.Number;
                    break;
                case (KvCommand.VersionFieldNumber, 0):
                    view.Version = reader.Number;
                    break;
                case (KvCommand.FlagsFieldNumber, 0):
                    view.Flags = (uint)reader.Number;
                    break;
                case (KvCommand.LifetimeMsFieldNumber, 0):
                    view.LifetimeMs = (long)ZigZag(reader.Number);
                    break;
                case (KvCommand.ExpiresMsFieldNumber, 0):
                    view.ExpiresMs = reader.Number;
                    break;
            }
        }
        return !reader.IsMalformed;
    }

    private static bool IsUsualInStep(in WireReader field) => field.Field switch
    {
        KvCommand.EditFieldNumber => field.Number is (ulong)KvEdit.Put or (ulong)KvEdit.Delete or (ulong)KvEdit.Check,
        KvCommand.PresenceFieldNumber => field.Number <= 2,
        _ => true,
    };

    private static ulong ZigZag(ulong number) => (number >> 1) ^ (0 - (number & 1));
}

/// <summary>Goes through the steps of an EDIT: the command itself, then what stands in <c>also</c>.</summary>
/// <param name="command">A serialized <see cref="KvCommand"/>.</param>
internal ref struct KvEditReader(ReadOnlySpan<byte> command)
{
    private readonly ReadOnlySpan<byte> _command = command;
    private WireReader _fields = new(command);
    private KvEditView _step;
    private bool _isBegun;

    /// <summary>The current step.</summary>
    [UnscopedRef]
    public readonly ref readonly KvEditView Step => ref _step;

    /// <summary>Number of the current step, from 0.</summary>
    public int Number { get; private set; }

    /// <summary>Whether the bytes are no message.</summary>
    public bool IsMalformed { get; private set; }

    /// <summary>Whether there is more than one step.</summary>
    public static bool HasMore(ReadOnlySpan<byte> command)
    {
        var fields = new WireReader(command);
        while (fields.Read())
        {
            if (fields is { Field: KvCommand.AlsoFieldNumber, IsDelimited: true })
                return true;
        }
        return false;
    }

    /// <summary>Moves to the next step; false behind the last.</summary>
    public bool Read()
    {
        if (!_isBegun)
        {
            _isBegun = true;
            return Take(_command);
        }
        while (_fields.Read())
        {
            if (_fields is not { Field: KvCommand.AlsoFieldNumber, IsDelimited: true })
                continue;
            Number++;
            return Take(_fields.Bytes);
        }
        IsMalformed |= _fields.IsMalformed;
        return false;
    }

    private bool Take(ReadOnlySpan<byte> bytes)
    {
        bool isRead = KvEditView.TryRead(bytes, out _step);
        IsMalformed |= !isRead;
        return isRead;
    }
}
